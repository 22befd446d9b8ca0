//go:build unix

package access

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// inspect asks the system why it has refused the path failed, which is path or lies below it.
func inspect(as use, path, failed string) (r refusal, found bool) {
	r = refusal{use: as, path: path, platform: findPlatform()}
	r.user, r.group = strconv.Itoa(os.Geteuid()), strconv.Itoa(os.Getegid())
	if r.platform == shell || r.platform == systemd { // a container's names mean nothing on its host
		r.user, r.group = names(r.user, r.group)
	}
	r.obstacle, r.at = findObstacle(as, path, failed)
	return r, true
}

func findPlatform() platform {
	switch {
	case UnderSystemd():
		return systemd
	case os.Getenv("KUBERNETES_SERVICE_HOST") != "":
		return kubernetes
	case os.Getpid() != 1 && exists("/bin/sh"): // also in a container, whose host may mount nothing; our image has no shell
		return shell
	case exists("/.dockerenv"), exists("/run/.containerenv"):
		return container
	}
	return shell
}

func names(uid, gid string) (userName, groupName string) {
	userName, groupName = uid, gid
	u, err := user.LookupId(uid)
	if err == nil {
		userName = u.Username
	}
	g, err := user.LookupGroupId(gid)
	if err == nil {
		groupName = g.Name
	}
	return userName, groupName
}

func findObstacle(as use, path, failed string) (o obstacle, at string) {
	if !exists(path) {
		return findAbove(as, path)
	}
	if as != stateDir {
		return findAt(as, path), path
	}
	if !isIn(failed, path) {
		failed = path
	}
	// To create, rename or remove a file, the node needs the directory too.
	for name := failed; ; name = filepath.Dir(name) {
		o = findAt(as, name)
		if o != none {
			return o, treeOf(name, path)
		}
		if name == path {
			return none, treeOf(failed, path)
		}
	}
}

// findAbove is for a path that the node does not see.
func findAbove(as use, path string) (o obstacle, at string) {
	above := filepath.Dir(path)
	for !exists(above) && above != filepath.Dir(above) {
		above = filepath.Dir(above)
	}
	_, err := os.Stat(path)
	switch {
	case errors.Is(unix.Access(above, unix.X_OK), fs.ErrPermission):
		return closedDir, above
	case errors.Is(err, fs.ErrNotExist) && as != userFile:
		return missing, path
	}
	return none, path
}

// findAt looks at one file or directory, which need not exist.
func findAt(as use, name string) obstacle {
	info, err := os.Stat(name)
	if err != nil {
		return none
	}
	var needed uint32 = unix.R_OK | unix.W_OK
	switch {
	case as == userFile:
		needed = unix.R_OK
	case as == logFile:
		needed = unix.W_OK
	case info.IsDir():
		needed |= unix.X_OK
	}
	switch {
	case !errors.Is(unix.Access(name, needed), syscall.EACCES):
		return none
	case int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid():
		return otherOwner
	case uint32(info.Mode().Perm())>>6&needed != needed:
		return ownMode
	}
	return none
}

// treeOf returns where a recursive command must begin to reach a name in dir, because it follows no symbolic link.
func treeOf(name, dir string) string {
	for name != dir && !isLink(name) {
		name = filepath.Dir(name)
	}
	if !isLink(name) {
		return name
	}
	target, err := filepath.EvalSymlinks(name)
	if err != nil {
		return name
	}
	return target
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
