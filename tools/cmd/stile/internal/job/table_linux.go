package job

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// processesOf lists the processes of the wanted sessions.
func processesOf(wanted func(session int) bool) ([]process, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // it was only read
	names, err := dir.Readdirnames(0)
	if err != nil {
		return nil, err
	}
	var table []process
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		// This system call is much cheaper than reading the file of each process.
		session, err := unix.Getsid(pid)
		if err != nil || !wanted(session) {
			continue
		}
		p, err := readStat(pid)
		if err == nil { // otherwise the process has ended
			p.session = session
			table = append(table, p)
		}
	}
	return table, nil
}

// readProcess returns one process, and fails if the table can't be trusted.
func readProcess(pid int) (process, error) {
	self, err := os.Readlink("/proc/self")
	if err != nil {
		return process{}, err
	}
	if self != strconv.Itoa(os.Getpid()) {
		return process{}, errors.New("/proc belongs to another PID namespace: mount it anew, as unshare --mount-proc does")
	}
	return readStat(pid)
}

// readStat parses /proc/PID/stat, see proc_pid_stat(5).
func readStat(pid int) (process, error) {
	name := fmt.Sprintf("/proc/%d/stat", pid)
	text, err := os.ReadFile(name)
	if err != nil {
		return process{}, err
	}
	// The program's name comes before these fields, and may contain any byte.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	const state, parent, group, threads, started, ignored, exitCode = 0, 1, 2, 17, 19, 30, 49
	if len(fields) <= exitCode {
		return process{}, fmt.Errorf("%s has too few fields", name)
	}
	// The state is that of the first thread, which may end before the others.
	p := process{pid: pid, zombie: fields[state] == "Z" && fields[threads] == "1"}
	p.busy = fields[state] == "R" || fields[state] == "D"
	status, _ := strconv.ParseUint(fields[exitCode], 10, 32) // 0 tells nothing
	p.signalled = syscall.WaitStatus(status).Signaled()
	_, err = fmt.Sscan(fields[parent]+" "+fields[group]+" "+fields[started]+" "+fields[ignored], &p.parent, &p.group, &p.started, &p.ignored)
	return p, err
}

// environOf returns the environment of a process, with a NUL after each entry. It
// is empty for a process of another user.
func environOf(pid int) []byte { return procFile(pid, "environ") }

// argumentsOf returns the arguments of a process, with a NUL after each.
func argumentsOf(pid int) []byte { return procFile(pid, "cmdline") }

func procFile(pid int, name string) []byte {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name)) // the process has ended, or is hidden
	return text
}

func inputOf(pid int) input {
	file, err := os.Stat(fmt.Sprintf("/proc/%d/fd/0", pid))
	if err != nil {
		return unknownInput
	}
	own, err := os.Stdin.Stat()
	isInherited := err == nil && os.SameFile(file, own)
	if file.Mode().Type() == fs.ModeNamedPipe && !isInherited {
		return pipeInput
	}
	return otherInput
}

// bytesMovedBy returns how much a process has read and written, or 0 if the system hides that.
func bytesMovedBy(pid int) int64 {
	var read, written int64
	_, _ = fmt.Sscanf(string(procFile(pid, "io")), "rchar: %d\nwchar: %d", &read, &written)
	return read + written
}
