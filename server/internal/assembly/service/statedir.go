package service

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// openStateDir opens the state directory. It says when it has created one, because an operator who has expected the
// node's locks has then started it in the wrong place.
func (s *Service) openStateDir() (*fencing.Store, error) {
	dir := s.cfg.StateDir
	isNew := isMissing(dir)
	store, err := fencing.OpenStore(dir)
	if err != nil {
		return nil, err
	}
	if isNew {
		s.log.Info("created the state directory, so this node begins without locks", slog.String("dir", dir))
	}
	if s.cfg.DefaultStateDir {
		s.hideFromGit(dir)
	}
	return store, nil
}

// hideFromGit is for the default state directory, which is often within a project. A clone with its records would skip
// jobs that never ran there. A directory of an earlier release gets the file too, and an existing file stays as it is.
func (s *Service) hideFromGit(dir string) {
	path := filepath.Join(dir, ".gitignore")
	if !isMissing(path) {
		return
	}
	err := disk.Replace(path, []byte("# These are the locks of a Stile node. A copy of them would skip jobs.\n*\n"))
	if err != nil {
		s.log.Warn("the state directory has no .gitignore: don't commit that directory", slog.Any("error", err))
	}
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}
