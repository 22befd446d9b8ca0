//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file has the operations of files.go for a process of root. Each works on an entry of links_unix.go.

func openAsRoot(path string, flag int, perm fs.FileMode) (*os.File, error) {
	e, err := locate(path)
	if err != nil {
		return nil, err
	}
	defer e.close()
	err = e.followToFile()
	if err != nil {
		return nil, err
	}
	owner, givesAway := e.ownerOfNewFiles()
	if givesAway && flag&os.O_CREATE != 0 {
		// With O_EXCL, the directory's owner can't make root give away a file that exists.
		file, err := openAt(e.dir, e.name, flag|unix.O_EXCL, uint32(perm))
		if err == nil {
			giveTo(&owner, file, path)
			return os.NewFile(uintptr(file), path), nil
		}
	}
	file, err := e.open(flag, perm)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(file), path), nil
}

// open truncates a file only when it is known to be no hard link.
func (e *entry) open(flag int, perm fs.FileMode) (file int, err error) {
	if e.isOfKernel() {
		return openAt(e.dir, e.name, flag, uint32(perm))
	}
	file, err = openAt(e.dir, e.name, flag&^os.O_TRUNC|unix.O_NOFOLLOW, uint32(perm))
	if err != nil {
		return 0, err
	}
	err = e.refuseHardLink(file)
	if err == nil && flag&os.O_TRUNC != 0 {
		err = uninterrupted(func() error { return unix.Ftruncate(file, 0) })
	}
	if err != nil {
		_ = unix.Close(file) // nothing was written
	}
	return file, err
}

func openDirAsRoot(path string) (*os.File, error) {
	e, err := locate(path + "/.")
	if err != nil {
		return nil, err
	}
	defer e.close()
	dir, err := openAt(e.dir, ".", unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(dir), path), nil
}

func mkdirAllAsRoot(path string, givesAway bool) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil // whoever uses it walks the path
	case err == nil:
		return pathError("mkdir", path, syscall.ENOTDIR)
	}
	parent := filepath.Dir(filepath.Clean(path))
	if parent != path {
		err = mkdirAllAsRoot(parent, givesAway)
		if err != nil {
			return err
		}
	}
	notMade := mkdirAsRoot(path, givesAway)
	info, err = os.Lstat(path)
	if err == nil && info.IsDir() {
		return nil // another process may have made it
	}
	return pathError("mkdir", path, notMade)
}

func mkdirAsRoot(path string, givesAway bool) error {
	e, err := locate(path)
	if err != nil {
		return err
	}
	defer e.close()
	err = uninterrupted(func() error { return unix.Mkdirat(e.dir, e.name, 0o700) })
	owner, isOfAnother := e.ownerOfNewFiles()
	if err != nil || !givesAway || !isOfAnother {
		return err
	}
	// The call fails if the owner has put a file or a link in the new directory's place.
	made, err := openAt(e.dir, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	giveTo(&owner, made, path)
	return unix.Close(made)
}

func renameAsRoot(from, to string) error {
	source, err := locate(from)
	if err != nil {
		return err
	}
	defer source.close()
	target, err := locate(to)
	if err != nil {
		return err
	}
	defer target.close()
	return uninterrupted(func() error { return unix.Renameat(source.dir, source.name, target.dir, target.name) })
}

func removeAsRoot(path string) error {
	e, err := locate(path)
	if err != nil {
		return err
	}
	defer e.close()
	asFile := uninterrupted(func() error { return unix.Unlinkat(e.dir, e.name, 0) })
	if asFile == nil {
		return nil
	}
	asDir := uninterrupted(func() error { return unix.Unlinkat(e.dir, e.name, unix.AT_REMOVEDIR) })
	if errors.Is(asDir, unix.ENOTDIR) {
		return asFile
	}
	return asDir
}

// removeAllAsRoot leaves the descent to os.Root, which follows no link below the path.
func removeAllAsRoot(path string) error {
	parent, err := openDirAsRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { _ = parent.Close() }() // it was only read
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	walked, errWalked := parent.Stat()
	opened, errOpened := root.Stat(".")
	if errWalked != nil || errOpened != nil || !os.SameFile(walked, opened) {
		return errors.New("its directory was replaced meanwhile")
	}
	return root.RemoveAll(filepath.Base(path))
}
