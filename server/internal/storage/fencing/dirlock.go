package fencing

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// lockFile has the id of the process in its first pidLen bytes.
const (
	lockFile = "lock"
	pidLen   = 20
)

// dirLock keeps other processes out of a state directory. The kernel releases it when the process ends.
//
// It needs two locks. Somebody may remove or replace the file, but the directory stays. And only the file keeps out
// an older release, or another machine that shares the directory.
type dirLock struct {
	dir  *os.File // nil where the system can't lock a directory
	file *os.File
}

func lockDir(dir string) (l dirLock, err error) {
	l.dir, err = disk.LockDir(dir)
	if err != nil {
		return dirLock{}, inUse(dir)
	}
	l.file, err = openLockFile(dir)
	if err != nil {
		_ = l.close() // the first error says what is wrong
		return dirLock{}, err
	}
	return l, nil
}

func openLockFile(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockFile)
	_, err := os.Stat(path)
	isNew := err != nil
	file, err := disk.Create(path, os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("state directory %s can't be written: %w; %s", dir, err, remedy(err, dir))
	}
	err = disk.Lock(file)
	if err != nil {
		_ = file.Close() // nothing was written
		if errors.Is(err, disk.ErrLocked) {
			return nil, inUse(dir)
		}
		return nil, fmt.Errorf("state directory %s can't be locked: %w; choose one on a local disk with --state-dir", dir, err)
	}
	text := fmt.Sprintf("pid %-*d", pidLen-len("pid "), os.Getpid())
	if isNew {
		text += tableMark // a backup may have a table without this file
	}
	_, _ = file.WriteAt([]byte(text), 0) // a node must also start when the disk is full
	return file, nil
}

func remedy(err error, dir string) string {
	return cmp.Or(access.StateDirAdvice(err, dir), "choose another with --state-dir")
}

func inUse(dir string) error {
	return fmt.Errorf("state directory %s is in use by another process (%s): stop it if it should not run, or give each node its own --state-dir",
		dir, cmp.Or(holderOf(dir), "its pid is unknown"))
}

// holderOf returns the process that the lock file names, or "".
func holderOf(dir string) string {
	file, err := disk.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }() // it was only read

	pid, _ := io.ReadAll(io.LimitReader(file, pidLen)) // a part of it is still a hint
	return strings.TrimSpace(string(pid))
}

func (l dirLock) close() (err error) {
	for _, f := range []*os.File{l.file, l.dir} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}
