package job

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// listPIDs returns the pids of all processes, without those of further threads.
func listPIDs() ([]int, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // it was only read
	names, err := dir.Readdirnames(0)
	pids := make([]int, 0, len(names))
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// processesOf lists the wanted processes.
func processesOf(wanted func(pid, session int) bool) ([]process, error) {
	pids, err := listPIDs()
	if err != nil {
		return nil, err
	}
	var table []process
	for _, pid := range pids {
		// This system call is much cheaper than reading the file of each process.
		session, err := unix.Getsid(pid)
		if err != nil || !wanted(pid, session) {
			continue
		}
		p, err := readStat(pid)
		if err == nil { // otherwise the process has ended
			table = append(table, p)
		}
	}
	return table, nil
}

// processesWith returns the processes that have these pids. It leaves out the numbers of further threads.
func processesWith(pids []int) ([]process, error) {
	var table []process
	for _, pid := range pids {
		if unix.Tgkill(pid, pid, 0) == unix.ESRCH {
			continue
		}
		p, err := readStat(pid)
		hasEnded := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH)
		if hasEnded {
			continue
		}
		if err != nil {
			return nil, err
		}
		table = append(table, p)
	}
	return table, nil
}

// lastPID returns the pid that the kernel has assigned last, see proc_loadavg(5). It returns 0 if that is unknown.
func lastPID() int {
	const name = "/proc/loadavg"
	var system unix.Statfs_t
	err := unix.Statfs(name, &system)
	if err != nil || system.Type != unix.PROC_SUPER_MAGIC { // lxcfs puts an estimate in its place
		return 0
	}
	text, _ := readShort(name) // no text gives 0
	pid, _ := strconv.Atoi(strings.TrimSpace(text[strings.LastIndexByte(text, ' ')+1:]))
	return pid
}

// cpuTimeOf returns for how many nanoseconds the threads of a process have run, or -1 if there is no such process.
func cpuTimeOf(pid int) int64 {
	const scheduled = 2 // with the pid, it makes the number that clock_getcpuclockid(3) returns
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduled), &used)
	if err != nil {
		return -1
	}
	return used.Nano()
}

// isChild reports whether a process may be a child of this one. It reaps none.
func isChild(pid int) bool {
	var info unix.Siginfo
	return unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT|unix.WALL, nil) != unix.ECHILD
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
	name := "/proc/" + strconv.Itoa(pid) + "/stat"
	text, err := readShort(name)
	if err != nil {
		return process{}, err
	}
	// The program's name comes before these fields, and may contain any byte.
	nameEnd := strings.LastIndexByte(text, ')')
	fields := strings.Fields(text[nameEnd+1:])
	const state, parent, group, session, threads, started, ignored, exitCode = 0, 1, 2, 3, 17, 19, 30, 49
	if nameEnd < 0 || len(fields) <= exitCode {
		return process{}, fmt.Errorf("%s has too few fields", name)
	}
	number := func(field int) int64 {
		n, failure := strconv.ParseInt(fields[field], 10, 64)
		err = cmp.Or(err, failure)
		return n
	}
	p := process{
		pid: pid, parent: int(number(parent)), group: int(number(group)), session: int(number(session)),
		started: number(started), ignored: uint64(number(ignored)),
		// The state is that of the first thread, which may end before the others.
		zombie: fields[state] == "Z" && fields[threads] == "1",
		busy:   fields[state] == "R" || fields[state] == "D",
	}
	_, p.name, _ = strings.Cut(text[:nameEnd], "(")
	if p.session < 0 { // it was reaped while the kernel wrote the text
		return process{}, unix.ESRCH
	}
	status, _ := strconv.ParseUint(fields[exitCode], 10, 32) // 0 tells nothing
	p.signalled = syscall.WaitStatus(status).Signaled()
	return p, err
}

// readShort reads a file of one line in /proc, with a third of the system calls of os.ReadFile.
func readShort(name string) (string, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer func() { _ = unix.Close(fd) }() // it was only read
	var line [2048]byte
	n, err := unix.Read(fd, line[:])
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return string(line[:n]), nil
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

// writesToInputOf reports whether a process has the reader's standard input open for writing. It
// also reports true if the system hides the writer's files, and somebody has that input open for writing.
func writesToInputOf(writer, reader int) bool {
	// The links are compared as text, because a stat of the writer's files could hang on a network file system.
	target, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/0", reader))
	if err != nil {
		return false
	}
	if hasInputEnded(reader) {
		return false
	}
	dir := fmt.Sprintf("/proc/%d/fd/", writer)
	links, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	return slices.ContainsFunc(links, func(link fs.DirEntry) bool {
		itsTarget, err := os.Readlink(dir + link.Name())
		if err != nil || itsTarget != target {
			return errors.Is(err, fs.ErrPermission)
		}
		info, err := link.Info() // the mode of the link tells how the file was opened
		return err == nil && info.Mode()&unix.S_IWUSR != 0
	})
}

// hasInputEnded reports whether the pipe of a reader certainly has no writer left.
func hasInputEnded(reader int) bool {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/fd/0", reader), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	polled := []unix.PollFd{{Fd: int32(fd)}}
	_, err = unix.Poll(polled, 0)
	return err == nil && polled[0].Revents&unix.POLLHUP != 0
}

// bytesMovedBy returns how much a process has read and written, or 0 if the system hides that.
func bytesMovedBy(pid int) int64 {
	var read, written int64
	_, _ = fmt.Sscanf(string(procFile(pid, "io")), "rchar: %d\nwchar: %d", &read, &written)
	return read + written
}
