// Package ports reserves loopback ports for servers that stop and restart on the
// same port.
//
// The ports lie below the ephemeral range, so no outgoing connection takes them.
// Each process reserves whole blocks by listening on their first port until it
// exits, so no other user of this package takes them either.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
)

const (
	first  = 10_000
	blocks = 60
	size   = 100 // of a block
)

// Count is the size of the range that ports are reserved from.
const Count = blocks * size

var given struct {
	sync.Mutex
	guards []net.Listener // kept, so that they are not closed
	free   []int          // in the order in which they were freed
}

// Listen listens on a port of a loopback address. The port stays reserved until
// Free.
func Listen(ip string) (net.Listener, error) {
	given.Lock()
	defer given.Unlock()
	var taken []int // ports that other programs use
	defer func() { given.free = append(given.free, taken...) }()
	for {
		if len(given.free) == 0 {
			if err := takeBlock(); err != nil {
				return nil, err
			}
		}
		port := given.free[0]
		given.free = given.free[1:]
		l, err := net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
		if err == nil {
			return l, nil
		}
		if taken = append(taken, port); len(taken) > size {
			hint := ""
			if runtime.GOOS == "darwin" {
				hint = "; macOS needs the address first: sudo ifconfig lo0 alias " + ip
			}
			return nil, fmt.Errorf("no port of %s can be listened on: %w%s", ip, err, hint)
		}
	}
}

// Addr reserves an address without listening on it.
func Addr(ip string) (string, error) {
	l, err := Listen(ip)
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

// Free releases the port of an address.
func Free(addr string) {
	_, text, err := net.SplitHostPort(addr)
	if err != nil {
		panic(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	given.Lock()
	defer given.Unlock()
	given.free = append(given.free, port)
}

func takeBlock() error {
	for _, i := range rand.Perm(blocks) {
		port := first + i*size
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue // another process's, or our own
		}
		given.guards = append(given.guards, l)
		for n := 1; n < size; n++ {
			given.free = append(given.free, port+n)
		}
		return nil
	}
	return errors.New("all ports from 10000 to 15999 are in use: end other runs of the suite or its tests, which keep their ports until they exit")
}
