package wal_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// TestRemove: a removed file shrinks step by step, unless it has another name.
func TestRemove(t *testing.T) {
	const size = 100 << 20
	for _, linked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			f, err := os.Create(filepath.Join(dir, "old"))
			check(err)
			defer f.Close()
			check(f.Truncate(size))
			if linked {
				check(os.Link(f.Name(), filepath.Join(dir, "backup")))
			}
			files := wal.Dir{Path: func(name string) string { return filepath.Join(dir, name) }}
			check(files.Remove("old"))
			time.Sleep(time.Second)
			info, err := f.Stat()
			check(err)
			if got := info.Size(); (got == size) != linked || got < size/4 {
				t.Errorf("linked: %t: %d of %d bytes are left after a second", linked, got, size)
			}
			time.Sleep(time.Minute)
		})
	}
}
