//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

func isMountPoint(dir string, info fs.FileInfo) bool {
	parent := filepath.Dir(dir)
	above, err := os.Stat(parent)
	if err == nil && above.Sys().(*syscall.Stat_t).Dev != info.Sys().(*syscall.Stat_t).Dev {
		return true
	}
	// A bind mount can have the device of its parent. No system renames ".", so this call changes nothing,
	// but Linux first says whether the two paths are on different mounts.
	return errors.Is(syscall.Rename(parent+"/.", dir+"/."), syscall.EXDEV)
}
