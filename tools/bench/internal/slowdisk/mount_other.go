//go:build !linux

package slowdisk

import "errors"

// Mount fails, because only Linux has loop devices.
func Mount(string) (unmount func() error, err error) {
	return nil, errors.New("the slow disk needs Linux")
}
