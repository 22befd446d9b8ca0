package disk

import (
	"os"

	"golang.org/x/sys/windows"
)

func space(dir string) (free, size int64, err error) {
	name, err := windows.UTF16PtrFromString(dir + `\`) // the name of a network share must end so
	if err != nil {
		return 0, 0, err
	}
	counts := blockCounts{unit: 1}
	err = windows.GetDiskFreeSpaceEx(name, &counts.available, &counts.total, &counts.free)
	if err != nil {
		return 0, 0, err
	}
	free, size = counts.space()
	return free, size, nil
}

func allocated(info os.FileInfo) int64 { return info.Size() }

// giveUp has nothing to do: new files get the permissions of their directory.
func giveUp(os.FileInfo) error { return nil }
