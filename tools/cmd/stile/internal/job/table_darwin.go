package job

import "golang.org/x/sys/unix"

// processesOf lists the wanted processes.
func processesOf(wanted func(pid, session int) bool) ([]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	if err != nil {
		return nil, err
	}
	var table []process
	for i := range all {
		p := processFrom(&all[i])
		itsSession, err := unix.Getsid(p.pid)
		if err == nil && p.pid > 0 && wanted(p.pid, itsSession) {
			p.session = itsSession
			table = append(table, p)
		}
	}
	return table, nil
}

// readProcess returns one process.
func readProcess(pid int) (process, error) {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return process{}, err
	}
	return processFrom(info), nil
}

func processFrom(info *unix.KinfoProc) process {
	return process{
		pid:     int(info.Proc.P_pid),
		parent:  int(info.Eproc.Ppid),
		group:   int(info.Eproc.Pgid),
		name:    unix.ByteSliceToString(info.Proc.P_comm[:]),
		started: info.Proc.P_starttime.Nano(),
		ignored: uint64(info.Proc.P_sigignore),
		busy:    true, // the table doesn't tell, and inputOf can't tell the readers either
	}
}

// environOf returns the arguments and the environment of a process, with a NUL
// after each entry. It is empty if the system hides them.
func environOf(pid int) []byte {
	text, _ := unix.SysctlRaw("kern.procargs2", pid)
	return text
}

func argumentsOf(pid int) []byte { return environOf(pid) }

func inputOf(int) input { return otherInput }

func writesToInputOf(int, int) bool { return false }

func bytesMovedBy(int) int64 { return 0 }
