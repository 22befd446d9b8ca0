package node

import "golang.org/x/sys/unix"

func stateOf(fd uintptr) socketState {
	p := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP | unix.POLLOUT}}
	if _, err := unix.Poll(p[:], 0); err != nil {
		return socketState{}
	}
	return socketState{
		inputEnded: p[0].Revents&^unix.POLLOUT != 0,
		writable:   p[0].Revents == unix.POLLOUT,
	}
}
