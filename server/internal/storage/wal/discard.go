package wal

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Discarded begins the name of each directory that SetAside creates.
const Discarded = "discarded-"

// SetAside moves the named files of dir into a new directory below dir, and returns the new directory. dir itself stays,
// because it may be a mount point. The caller syncs the directories.
func SetAside(dir string, names []string) (aside string, err error) {
	aside = filepath.Join(dir, fmt.Sprint(Discarded, rand.Uint64()))
	err = disk.MakeSubdir(aside)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		err = disk.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil {
			return "", err
		}
	}
	return aside, nil
}
