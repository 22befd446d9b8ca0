//go:build unix

package job

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// starter is a process that waits, and then executes the command. So the guard
// knows the group before the command runs, even if stile is stopped right after
// the fork.
type starter struct {
	tell *os.File // a byte starts the command; EOF ends the starter
	said *os.File // carries the errno if exec fails
}

const goAhead = '\n'

// startWaiting starts a starter with the attributes of the command.
func startWaiting(c Command, attr *syscall.ProcAttr) (pid int, s *starter, err error) {
	program, err := ownProgram()
	if err != nil {
		return 0, nil, err
	}
	wait, tell, err := os.Pipe()
	if err != nil {
		return 0, nil, err
	}
	defer wait.Close()
	said, say, err := os.Pipe()
	if err != nil {
		tell.Close()
		return 0, nil, err
	}
	defer say.Close()
	args := []string{os.Args[0], StartArg}
	for _, f := range []*os.File{wait, say} {
		// Keep the descriptors' numbers, because the command may inherit others from the
		// user. No other process is started meanwhile.
		fd := int(f.Fd())
		if _, _, e := syscall.Syscall(syscall.SYS_FCNTL, uintptr(fd), syscall.F_SETFD, 0); e != 0 {
			tell.Close()
			said.Close()
			return 0, nil, e
		}
		args = append(args, strconv.Itoa(fd))
	}
	ignored := ""
	for _, s := range hidden {
		if signal.Ignored(s) {
			ignored += strconv.Itoa(int(s)) + ","
		}
	}
	pid, err = syscall.ForkExec(program, append(append(args, ignored, c.Path), c.Args...), attr)
	if err != nil {
		tell.Close()
		said.Close()
		return 0, nil, err
	}
	return pid, &starter{tell, said}, nil
}

// goOn lets the starter execute the command. The channel gets the result of exec.
func (s *starter) goOn() <-chan error {
	s.tell.Write([]byte{goAhead}) // fails only if the starter has died
	s.tell.Close()
	done := make(chan error, 1)
	go func() {
		defer s.said.Close()
		b, _ := io.ReadAll(io.LimitReader(s.said, 16))
		if n, err := strconv.Atoi(string(b)); err == nil {
			done <- syscall.Errno(n)
			return
		}
		done <- nil
	}()
	return done
}

// giveUp ends the starter without running the command.
func (s *starter) giveUp(pid int) {
	s.tell.Close()
	s.said.Close()
	for {
		if _, err := syscall.Wait4(pid, nil, 0, nil); err != syscall.EINTR {
			return
		}
	}
}

// Start is the main function of the process that becomes the command, see
// StartArg. It returns only if the process was not started by Run.
func Start(args []string) error {
	if len(args) < 5 {
		return errors.New("this is for stile itself: use stile lock")
	}
	files := make([]*os.File, 2)
	for i := range files {
		fd, err := strconv.Atoi(args[i])
		if err != nil || fd < 3 {
			return fmt.Errorf("%q is not a file descriptor", args[i])
		}
		syscall.CloseOnExec(fd)
		files[i] = os.NewFile(uintptr(fd), "")
	}
	// Go's runtime would print a stack dump.
	quit := make(chan os.Signal, 1)
	signal.Notify(quit, syscall.SIGQUIT)
	go func() { os.Exit(Status(<-quit)) }()
	var b [1]byte
	if files[0].Read(b[:]); b[0] != goAhead {
		os.Exit(1) // Run has died or given up
	}
	// This process's runtime has installed handlers too, so ignore the signals again.
	for n := range strings.SplitSeq(args[2], ",") {
		if s, err := strconv.Atoi(n); err == nil {
			signal.Ignore(syscall.Signal(s))
		}
	}
	err := syscall.Exec(args[3], args[4:], os.Environ())
	if err == syscall.ENOEXEC && isText(args[3]) {
		// A script without #! is for the shell, as in execvp(3).
		_ = syscall.Exec(shell, append([]string{shell, "--", args[3]}, args[5:]...), os.Environ()) // the first error says more
	}
	var errno syscall.Errno
	if errors.As(err, &errno) {
		fmt.Fprint(files[1], int(errno))
	}
	os.Exit(1)
	return nil
}

const shell = "/bin/sh"

// isText reports whether a file's first line has no NUL. A program for another CPU has one.
func isText(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	line, _ := bufio.NewReader(file).ReadSlice('\n') // a part of the line is enough
	return !slices.Contains(line, 0)
}

// ownProgram is the path of this program.
func ownProgram() (string, error) {
	const self = "/proc/self/exe" // also when it was replaced meanwhile
	if _, err := os.Stat(self); err == nil {
		return self, nil
	}
	program, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("stile can't find its own executable: is /proc mounted here? In a chroot: mount -t proc proc /proc (%w)", err)
	}
	return program, nil
}
