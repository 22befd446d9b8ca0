//go:build unix

package disk

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Whoever can write a directory can put links there, and root would overwrite their targets. So root walks each path
// by itself, one open directory at a time, which leaves no moment in which a link could be slipped in:
//
//   - It follows a symbolic link only if root owns the link.
//   - In a directory that another user can write, it opens no file through a link. That user can rename a link of
//     root, and a hard link does not tell who has made it.
//
// os.Root can't do this. It follows any link that stays inside its directory, and no link to the log's own disk.

// maxLinks is the limit of Linux for one path.
const maxLinks = 40

// entry is a name in an open directory.
type entry struct {
	dir  int
	name string
	// dirPath is only for messages.
	dirPath string
}

func (e *entry) close() { _ = unix.Close(e.dir) } // nothing was written through it, and it may be AT_FDCWD

func refuseLink(e *entry, what string) error {
	return fmt.Errorf("%s is %s, and a process of root doesn't follow such a link: remove the link, or run stiled as the directory's owner",
		filepath.Join(e.dirPath, e.name), what)
}

// locate opens the directory that has the last name of a path. The caller closes the entry.
func locate(path string) (*entry, error) {
	e := &entry{dir: unix.AT_FDCWD}
	links := 0
	if path != "" && !filepath.IsAbs(path) {
		path = "./" + path // so the entry gets a directory of its own
	}
	err := e.walk(path, &links)
	if err != nil {
		e.close()
		return nil, err
	}
	return e, nil
}

// walk moves the entry along a path that begins in its directory. It doesn't follow the last name.
func (e *entry) walk(path string, links *int) error {
	if path == "" {
		return unix.ENOENT
	}
	names := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	if filepath.IsAbs(path) {
		e.dirPath = ""
		names = append([]string{"/"}, names...)
	}
	if strings.Trim(path, "/") == "" {
		names = append(names, ".")
	}
	for _, name := range names[:len(names)-1] {
		e.name = name
		err := e.descend(links)
		if err != nil {
			return err
		}
	}
	e.name = names[len(names)-1]
	return nil
}

// descend makes the directory that the entry names the entry's directory.
func (e *entry) descend(links *int) error {
	for {
		notEntered := e.enter(e.name, unix.O_NOFOLLOW)
		if notEntered == nil {
			return nil
		}
		if e.isOfKernel() {
			return e.enter(e.name, 0)
		}
		followed, err := e.follow(links)
		if err != nil {
			return err
		}
		if !followed {
			return notEntered
		}
	}
}

func (e *entry) enter(name string, flag int) error {
	dir, err := openAt(e.dir, name, flag|searchOnly|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	e.close()
	e.dir = dir
	e.dirPath = filepath.Join(e.dirPath, name)
	return nil
}

// follow moves the entry to the target of its symbolic link. It reports false if the entry is no such link.
func (e *entry) follow(links *int) (followed bool, err error) {
	target, link, isLink := readLink(e.dir, e.name)
	*links++
	switch {
	case !isLink:
		return false, nil
	case link.Uid != 0:
		return false, refuseLink(e, fmt.Sprintf("a symbolic link of user %d", link.Uid))
	case link.Nlink > 1 && e.isShared():
		return false, refuseLink(e, "a hard link in a directory that another user can write")
	case *links > maxLinks:
		return false, unix.ELOOP
	}
	return true, e.walk(target, links)
}

// followToFile moves the entry along the symbolic links at the end of a path.
func (e *entry) followToFile() error {
	links := 0
	for e.isLink() && !e.isOfKernel() {
		if e.isShared() {
			return refuseLink(e, "a symbolic link in a directory that another user can write")
		}
		followed, err := e.follow(&links)
		if err != nil || !followed {
			return err
		}
	}
	return nil
}

// refuseHardLink checks a file that was opened by the entry's name.
func (e *entry) refuseHardLink(file int) error {
	var dir, opened, named unix.Stat_t
	err := unix.Fstat(file, &opened)
	if err == nil {
		err = unix.Fstat(e.dir, &dir)
	}
	if err != nil {
		return err
	}
	// A user who alone can write the directory could write their own file anyway, and a backup may have a link to it.
	isOwnersFile := opened.Uid == dir.Uid && dir.Mode&0o022 == 0
	if isOwnersFile || !e.isShared() || opened.Mode&unix.S_IFMT == unix.S_IFDIR {
		return nil
	}
	// The link may have been removed since the file was opened, so the name must still be that of the file.
	err = unix.Fstatat(e.dir, e.name, &named, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return err
	}
	isOnlyName := named.Ino == opened.Ino && named.Nlink <= 1 && opened.Nlink <= 1
	if !isOnlyName {
		return refuseLink(e, "a hard link in a directory that another user can write")
	}
	return nil
}

func (e *entry) isLink() bool {
	var info unix.Stat_t
	err := unix.Fstatat(e.dir, e.name, &info, unix.AT_SYMLINK_NOFOLLOW)
	return err == nil && info.Mode&unix.S_IFMT == unix.S_IFLNK
}

// isShared reports whether a user other than root can write the entry's directory.
func (e *entry) isShared() bool {
	var dir unix.Stat_t
	err := unix.Fstat(e.dir, &dir)
	return err != nil || dir.Uid != 0 || dir.Mode&0o022 != 0
}

func openAt(dir int, name string, flag int, perm uint32) (file int, err error) {
	err = uninterrupted(func() error {
		file, err = unix.Openat(dir, name, flag|unix.O_CLOEXEC, perm)
		return err
	})
	return file, err
}

// uninterrupted repeats a system call that a signal has interrupted, as package os does.
func uninterrupted(call func() error) error {
	err := call()
	for errors.Is(err, unix.EINTR) {
		err = call()
	}
	return err
}
