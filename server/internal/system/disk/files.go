package disk

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// The functions of this file stand for those of package os wherever a node uses its state directory or its audit log.
// In a process that was started as root, they follow no link that another user may have made (see links_unix.go).

// startedAsRoot is false on Windows, which has no root.
var startedAsRoot = os.Geteuid() == 0

// OpenFile is os.OpenFile.
func OpenFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	if !startedAsRoot {
		return os.OpenFile(path, flag, perm)
	}
	f, err := openAsRoot(path, flag, perm)
	return f, pathError("open", path, err)
}

// Open is os.Open for a file that is no directory.
func Open(path string) (*os.File, error) { return OpenFile(path, os.O_RDONLY, 0) }

// Create is OpenFile with os.O_CREATE. If root creates the file, the file gets the owner of its directory.
// Otherwise one start with sudo would leave files that the service's user can't open.
func Create(path string, flag int, perm fs.FileMode) (*os.File, error) {
	return OpenFile(path, flag|os.O_CREATE, perm)
}

// ReadFile is os.ReadFile.
func ReadFile(path string) ([]byte, error) {
	if !startedAsRoot {
		return os.ReadFile(path)
	}
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	content := bytes.NewBuffer(make([]byte, 0, info.Size()+bytes.MinRead))
	_, err = content.ReadFrom(f)
	return content.Bytes(), err
}

// WriteFile is os.WriteFile for a private file, with the owner that Create gives.
func WriteFile(path string, content []byte) error {
	f, err := Create(path, os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}

// ReadDir is os.ReadDir.
func ReadDir(path string) ([]fs.DirEntry, error) {
	if !startedAsRoot {
		return os.ReadDir(path)
	}
	dir, err := openDir(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // it was only read
	entries, err := dir.ReadDir(-1)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, err
}

func openDir(path string) (*os.File, error) {
	if !startedAsRoot {
		return os.Open(path)
	}
	dir, err := openDirAsRoot(path)
	return dir, pathError("open", path, err)
}

// MakeSubdir is os.MkdirAll for private directories, with the owner that Create gives.
func MakeSubdir(path string) error { return mkdirAll(path, true) }

func mkdirAll(path string, givesAway bool) error {
	if !startedAsRoot {
		return os.MkdirAll(path, 0o700)
	}
	return mkdirAllAsRoot(path, givesAway)
}

// Rename is os.Rename.
func Rename(from, to string) error {
	if !startedAsRoot {
		return os.Rename(from, to)
	}
	err := renameAsRoot(from, to)
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// Remove is os.Remove.
func Remove(path string) error {
	if !startedAsRoot {
		return os.Remove(path)
	}
	return pathError("remove", path, removeAsRoot(path))
}

// RemoveAll is os.RemoveAll.
func RemoveAll(path string) error {
	if !startedAsRoot {
		return os.RemoveAll(path)
	}
	err := removeAllAsRoot(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return pathError("remove", path, err)
}

func pathError(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}
