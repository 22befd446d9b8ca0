package disk

import (
	"os"

	"golang.org/x/sys/windows"
)

func space(dir string) (free, size int64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, err
	}
	var available, total uint64
	err = windows.GetDiskFreeSpaceEx(name, &available, &total, nil)
	return int64(available), int64(total), err
}

// giveUp has nothing to do: new files get the permissions of their directory.
func giveUp(os.FileInfo) error { return nil }
