package disk

import (
	"errors"
	"io/fs"
	"os"
)

// Windows has no root, so nothing calls these functions.

func openAsRoot(string, int, fs.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

func openDirAsRoot(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func mkdirAllAsRoot(string, bool) error { return errors.ErrUnsupported }

func renameAsRoot(string, string) error { return errors.ErrUnsupported }

func removeAsRoot(string) error { return errors.ErrUnsupported }

func removeAllAsRoot(string) error { return errors.ErrUnsupported }

func onlyRootCanUse(string, []string) bool { return false }
