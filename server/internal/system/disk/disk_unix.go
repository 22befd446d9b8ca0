//go:build unix

package disk

import (
	"errors"
	"os"
	"syscall"
)

func lock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) || errors.Is(err, syscall.EACCES) { // SMB answers the latter
		return ErrLocked
	}
	return err
}

func lockDir(dir string) (locked *os.File, err error) {
	d, cannotOpen := openDir(dir)
	if cannotOpen != nil {
		return nil, nil
	}
	err = syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return d, nil
	}
	_ = d.Close() // nothing was written
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, ErrLocked
	}
	return nil, nil
}

func syncDir(dir string) error {
	d, err := OpenDirectory(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
