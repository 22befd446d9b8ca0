package fencing

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// epochFiles has each form of the file. The first two are what the releases wrote.
var epochFiles = []struct {
	text    string
	want    record
	version int
}{
	{"stile-epoch-1 62535362 0 f4e5b977\n", record{Pair{N: 62535362}, 0, 0}, 1},
	{"stile-epoch-1 62535362 0 62535362 0 81292994\n", record{Pair{N: 62535362}, 62535362, 0}, 1},
	{withChecksum("stile-epoch-2 62535362 3 62535360 9"), record{Pair{62535362, 3}, 62535360, 9}, 2},
}

func TestFormsOfTheFile(t *testing.T) {
	for _, f := range epochFiles {
		if got, version, err := decodeEpoch(f.text); got != f.want || version != f.version || err != nil {
			t.Errorf("%q is read as %+v of version %d, %v", f.text, got, version, err)
		}
	}
	for _, body := range []string{
		"stile-epoch-2 5 0", "stile-epoch-1 5 0 5", "stile-epoch-1 5 0 5 0 0", "stile-epoch-0 5 0 5 0", "stile-epoch-01 5 0 5 0", "stile-epoch-1 +5 0", "stile-epoch-1",
	} {
		if got, _, err := decodeEpoch(withChecksum(body)); err == nil {
			t.Errorf("%q is read as %+v", body, got)
		}
	}
}

func TestFileOfALaterRelease(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, epochFile), withChecksum("stile-epoch-99 of another form")+"and a second line\n")
	_, err := OpenStore(dir)
	if !errors.As(err, new(*versions.LaterError)) || !strings.Contains(err.Error(), "version 99") {
		t.Errorf("got %v, want the error for a later release, with its version", err)
	}
	// Damage to the mark does not pass for a later release.
	writeFile(t, filepath.Join(dir, epochFile), strings.Replace(epochFiles[1].text, "epoch-1", "epoch-9", 1))
	if _, err := OpenStore(dir); !errors.Is(err, errChecksum) {
		t.Errorf("got %v, want a wrong checksum", err)
	}
}

func FuzzDecodeEpoch(f *testing.F) {
	for _, file := range epochFiles {
		f.Add(file.text[:len(file.text)-len(" 12345678\n")])
	}
	f.Fuzz(func(t *testing.T, body string) {
		for _, text := range []string{body, withChecksum(body)} {
			r, version, err := decodeEpoch(text)
			if err != nil || version > versions.Newest {
				continue
			}
			if again, v, err := decodeEpoch(encodeEpoch(r, version)); again != r || v != version || err != nil {
				t.Errorf("%q is read as %+v, and after a write as %+v, %v", text, r, again, err)
			}
		}
	})
}

func TestMarkFollowsTheClusterVersion(t *testing.T) {
	dir := t.TempDir()
	for i, step := range []struct {
		raise int
		mark  string
	}{{0, "stile-epoch-1 "}, {4, "stile-epoch-4 "}, {1, "stile-epoch-4 "}} {
		s, err := OpenStore(dir)
		if err != nil {
			t.Fatal(err)
		}
		s.RaiseVersion(step.raise)
		if err := errors.Join(s.Put(t.Context(), Pair{N: uint32(100 + i)}), s.Close()); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(filepath.Join(dir, epochFile)); err != nil || !strings.HasPrefix(string(text), step.mark) {
			t.Errorf("start %d: the file is %q, %v; want it to begin with %q", i, text, err, step.mark)
		}
	}
}

func TestStoredVersionRisesOnlyWithAWrite(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	s.RaiseVersion(versions.Newest)
	if err := s.Remember(t.Context(), Pair{}); err != nil || s.StoredVersion() != firstVersion {
		t.Errorf("without an epoch, the stored version is %d, %v", s.StoredVersion(), err)
	}
	if err := errors.Join(s.Put(t.Context(), Pair{N: 7}), s.Close()); err != nil || s.StoredVersion() != versions.Newest {
		t.Errorf("after a write, the stored version is %d, %v", s.StoredVersion(), err)
	}
	s, err = OpenStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil || s.StoredVersion() != versions.Newest {
		t.Errorf("at the next start, the stored version is %d, %v", s.StoredVersion(), err)
	}
}
