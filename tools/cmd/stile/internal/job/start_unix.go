//go:build unix

package job

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// starter is a process that waits, and then executes the command. So the guard
// knows the group before the command runs, even if stile is stopped right after
// the fork, and the command never runs unsupervised.
//
// Run writes a byte to the socket to start the command, or closes it to end the starter. It reads the errno if exec fails.
type starter struct{ socket *os.File }

const goAhead = '\n'

// startWaiting starts a starter with the attributes of the command.
func startWaiting(c Command, attr *syscall.ProcAttr) (pid int, s starter, err error) {
	program, err := ownProgram()
	if err != nil {
		return 0, s, err
	}
	ends, err := socketPair()
	if err != nil {
		return 0, s, err
	}
	defer syscall.Close(ends[1])
	socket := os.NewFile(uintptr(ends[0]), "starter")
	// The descriptor keeps its number, because the command may inherit others from the user.
	unix.FcntlInt(uintptr(ends[1]), unix.F_SETFD, 0) // fails only for a closed descriptor
	ignored := ""
	for _, s := range hidden {
		if signal.Ignored(s) {
			ignored += strconv.Itoa(int(s)) + ","
		}
	}
	fd := strconv.Itoa(ends[1])
	pid, err = syscall.ForkExec(program, append([]string{os.Args[0], StartArg, fd, fd, ignored, c.Path}, c.Args...), attr)
	if err != nil {
		socket.Close()
	}
	return pid, starter{socket}, err
}

// goOn lets the starter execute the command. The channel gets the result of exec.
func (s starter) goOn() <-chan error {
	s.socket.Write([]byte{goAhead}) // fails only if the starter has died
	done := make(chan error, 1)
	go func() {
		defer s.socket.Close()
		defer close(done)
		var errno syscall.Errno
		if n, _ := fmt.Fscan(s.socket, &errno); n == 1 {
			done <- errno
		}
	}()
	return done
}

// giveUp ends the starter without running the command.
func (s starter) giveUp(pid int) {
	s.socket.Close()
	awaitChild(pid)
}

// awaitChild reaps a child when it has ended.
func awaitChild(pid int) (ws syscall.WaitStatus) {
	for err := error(syscall.EINTR); err == syscall.EINTR; {
		_, err = syscall.Wait4(pid, &ws, 0, nil)
	}
	return ws
}

// socketPair returns two connected sockets that no child inherits, provided that none is started meanwhile.
func socketPair() ([2]int, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(ends[0])
		syscall.CloseOnExec(ends[1])
	}
	return ends, os.NewSyscallError("socketpair", err)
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
