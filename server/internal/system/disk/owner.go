package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// startedAsRoot is false on Windows, where new files get the permissions of their directory.
var startedAsRoot = os.Geteuid() == 0

// Create is os.OpenFile with os.O_CREATE. If root creates the file, the file gets the owner of its directory.
// Otherwise one start with sudo would leave files that the service's user can't open.
func Create(path string, flag int, perm fs.FileMode) (*os.File, error) {
	dir, owner := openDirOfAnotherUser(filepath.Dir(path))
	if dir != nil {
		defer func() { _ = dir.Close() }()
		// O_EXCL follows no link, so the directory's owner can't make root give away a file that exists.
		f, err := dir.OpenFile(filepath.Base(path), flag|os.O_CREATE|os.O_EXCL, perm)
		if err == nil {
			giveTo(owner, f)
			return f, nil
		}
	}
	return os.OpenFile(path, flag|os.O_CREATE, perm)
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

// MakeSubdir is os.MkdirAll for private directories, with the owner that Create gives.
func MakeSubdir(path string) error {
	parent := filepath.Dir(path)
	_, err := os.Stat(parent)
	if errors.Is(err, fs.ErrNotExist) && parent != path {
		_ = MakeSubdir(parent) // MkdirAll reports the error
	}
	dir, owner := openDirOfAnotherUser(parent)
	if dir != nil {
		defer func() { _ = dir.Close() }()
		makeSubdirFor(owner, dir, filepath.Base(path))
	}
	return os.MkdirAll(path, 0o700)
}

func makeSubdirFor(owner fs.FileInfo, dir *os.Root, name string) {
	err := dir.Mkdir(name, 0o700)
	if err != nil {
		return
	}
	// With the dot, the call fails if the owner has put a file in the new directory's place.
	made, err := dir.Open(name + "/.")
	if err != nil {
		return
	}
	defer func() { _ = made.Close() }()
	giveTo(owner, made)
}

// openDirOfAnotherUser returns nil unless the process is root's and the directory is not. The handle ensures that a
// file is created in the directory whose owner it gets, even if that owner changes a link in the path.
func openDirOfAnotherUser(path string) (*os.Root, fs.FileInfo) {
	if !startedAsRoot {
		return nil, nil
	}
	dir, err := os.OpenRoot(path)
	if err != nil {
		return nil, nil
	}
	info, err := dir.Stat(".")
	// Users share a sticky directory, and each keeps their own files in it.
	if err != nil || belongsToRoot(info) || info.Mode()&fs.ModeSticky != 0 {
		_ = dir.Close() // it was only read
		return nil, nil
	}
	return dir, info
}

// OnlyRootCanUse reports whether a process of root would lose the use of another user's directory, or of one of the
// named subdirectories, by becoming that user. It changes the process's user for a moment.
func OnlyRootCanUse(path string, subdirs ...string) bool {
	dir, owner := openDirOfAnotherUser(path)
	if dir == nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	paths := []string{path}
	for _, name := range subdirs {
		paths = append(paths, filepath.Join(path, name))
	}
	return mayUse(paths...) && !mayUseAs(owner, paths)
}
