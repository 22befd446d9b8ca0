package disk

import (
	"io/fs"
	"os"
)

// IsMounted reports whether somebody has attached a volume at a path: it is a mount point, or a link that leads to a
// directory or to nothing. A program must not remove such a path, and may be unable to rename a file into it.
func IsMounted(path string) bool {
	entry, err := os.Lstat(path)
	if err != nil {
		return false
	}
	const link = fs.ModeSymlink | fs.ModeIrregular // the second is a mount point or a junction on Windows
	if entry.Mode()&link == 0 {
		return entry.IsDir() && isMountPoint(path, entry)
	}
	target, err := os.Stat(path)
	return err != nil || target.IsDir()
}
