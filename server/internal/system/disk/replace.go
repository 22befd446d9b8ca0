package disk

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace gives a file a new content durably. After a crash the file has the old content or the new one.
func Replace(path string, content []byte) error {
	temporary := path + ".new"
	f, err := Create(temporary, os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, Remove(temporary))
	}
	err = Rename(temporary, path)
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}
