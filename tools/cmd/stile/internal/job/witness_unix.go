//go:build unix

package job

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"
)

// witness is an idle process in a process group. It tells Run which signals that whole group
// has received, from the terminal or from `kill %1`, because a Go program can't see who has sent a signal.
//
// It is a shell, which runs its traps before it answers a question. Another stile process could
// answer first, and `kill $(pidof stile)` would reach it. A nil witness has seen nothing.
type witness struct {
	pid    int
	socket *os.File      // its input and its output
	lines  chan string   // closed when it has ended
	wake   chan struct{} // see woken
	owed   int           // answers
	reaped bool          // so another process may have its pid

	unmatched map[syscall.Signal]bool // see explains
	matchedAt map[syscall.Signal]time.Time
}

// witnessScript prints the number of each signal, and answers each line of its input with an empty line.
// A signal makes read fail, as the end of the input does.
const witnessScript = `for s; do trap "echo $s; trapped=1" "$s"; done
while :; do trapped=; if read -r line; then echo; elif [ -z "$trapped" ]; then exit; fi; done`

// witnessed are the signals that Run catches, and those that ask for the terminal.
var witnessed = append([]syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGWINCH, syscall.SIGTTIN, syscall.SIGTTOU}, hidden...)

// startWitness starts a witness in a process group. It returns nil if it can't, as in a container without a shell.
func startWitness(group int, mark string) *witness {
	ends, err := socketPair()
	if err != nil {
		return nil
	}
	defer func() { _ = syscall.Close(ends[1]) }() // nothing can be lost
	w := &witness{
		socket: os.NewFile(uintptr(ends[0]), "witness"), lines: make(chan string, 64), wake: make(chan struct{}, 1),
		unmatched: map[syscall.Signal]bool{}, matchedAt: map[syscall.Signal]time.Time{},
	}
	args := []string{"sh", "-c", witnessScript, "witness"}
	for _, s := range witnessed {
		args = append(args, strconv.Itoa(int(s)))
	}
	w.pid, err = syscall.ForkExec(shell, args, &syscall.ProcAttr{
		Dir:   "/",
		Env:   []string{mark}, // an outer stile signals the witness only if it signals the job too
		Files: []uintptr{uintptr(ends[1]), uintptr(ends[1])},
		Sys:   &syscall.SysProcAttr{Setpgid: group != syscall.Getpgrp(), Pgid: group},
	})
	if err != nil {
		_ = w.socket.Close()
		return nil
	}
	go w.read()
	return w
}

func (w *witness) read() {
	defer close(w.lines)
	for s := bufio.NewScanner(w.socket); s.Scan(); w.lines <- s.Text() {
		if s.Text() != "" && len(w.wake) == 0 {
			w.wake <- struct{}{}
		}
	}
}

// woken returns a channel that is ready when the witness may have news.
func (w *witness) woken() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.wake
}

// news returns the signals that the group has received since the previous call. A witness that
// is dead or stopped sees none, so Run then passes all signals on.
func (w *witness) news() []syscall.Signal {
	if w == nil {
		return nil
	}
	if w.owed < 50 { // more questions to a stopped witness could fill the socket
		_, _ = fmt.Fprintln(w.socket) // if the witness is dead, its lines end
		w.owed++
	}
	var signals []syscall.Signal
	for late := time.After(time.Second); w.owed > 0; {
		select {
		case <-late:
			return signals
		case line := <-w.lines:
			number, err := strconv.Atoi(line)
			if err != nil {
				w.owed--
				continue
			}
			signals = append(signals, syscall.Signal(number))
			w.unmatched[syscall.Signal(number)] = true
		}
	}
	return signals
}

// explains reports whether a signal that Run has received was in the news, and so was sent to the whole group.
func (w *witness) explains(s syscall.Signal) bool {
	if w.unmatched[s] {
		delete(w.unmatched, s)
		w.matchedAt[s] = time.Now()
	}
	return time.Since(w.matchedAt[s]) < sameSignal
}

// noteReaped is told of each child that Run has reaped.
func (w *witness) noteReaped(pid int) {
	if w != nil && w.pid == pid {
		w.reaped = true
	}
}

// close ends the witness.
func (w *witness) close() {
	if w == nil {
		return
	}
	pid, err := syscall.Wait4(w.pid, nil, syscall.WNOHANG, nil)
	if pid == 0 && err == nil { // otherwise it has been reaped, and the pid may be reused
		_ = syscall.Kill(w.pid, syscall.SIGKILL)
		awaitChild(w.pid)
	}
	for range w.lines { // so that read ends
	}
	_ = w.socket.Close() // nothing can be lost
}
