package wal_test

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

func TestRefusedRemovalIsRepeated(t *testing.T) {
	const oldest, newest = "0000000000000000.log", "0000000000000002.log"
	for name, giveUp := range map[string]func(*wal.Log) error{
		"Compact": func(l *wal.Log) error { return l.Compact(math.MaxUint64, []byte("new")) },
		"Replace": func(l *wal.Log) error {
			return l.Replace(func(yield func(uint64, []byte) bool) { yield(0, []byte("new")) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk, l := twoFiles(t)
			wantFiles := func(when string, want ...string) {
				t.Helper()
				got, _ := disk.List()
				if !slices.Equal(got, append(want, wal.MarkName)) {
					t.Errorf("%s: the files are %v, want %v", when, got, want)
				}
			}
			var warning wal.RefusalWarning
			warns := func() bool {
				var logged strings.Builder
				warning.Update(l, slog.New(slog.NewTextHandler(&logged, nil)), "a file stays")
				return strings.Contains(logged.String(), wal.ErrRefused.Error())
			}
			disk.Pinned = oldest
			must(t, giveUp(l))
			must(t, l.Append(30, []byte("later")))
			must(t, l.RemoveObsolete())
			wantFiles("during the refusal", oldest, second, newest)
			if !warns() {
				t.Error("the refusal is not logged")
			}
			if warns() {
				t.Error("the refusal is logged twice")
			}
			_, batches := open(t, disk.Clone())
			if !slices.Equal(batches[len(batches)-2:], []string{"new", "later"}) {
				t.Errorf("a restart finds %q", batches)
			}
			must(t, l.From(0, func(batch []byte) bool {
				if string(batch) != "new" {
					t.Errorf("a read begins with %q", batch)
				}
				return false
			}))

			before := l.Size()
			disk.Pinned = ""
			must(t, l.RemoveObsolete())
			wantFiles("afterwards", newest)
			if l.Size() >= before {
				t.Errorf("the size went from %d to %d", before, l.Size())
			}
			warning = wal.RefusalWarning{}
			if warns() {
				t.Error("the refusal outlasts the removal")
			}
		})
	}
}
