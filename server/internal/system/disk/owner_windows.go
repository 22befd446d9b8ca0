package disk

import (
	"io/fs"
	"os"
)

// Windows has no root, so nothing calls these functions.

func belongsToRoot(fs.FileInfo) bool { return true }

func giveTo(fs.FileInfo, *os.File) {}

func mayUse(...string) bool { return true }

func mayUseAs(fs.FileInfo, []string) bool { return true }
