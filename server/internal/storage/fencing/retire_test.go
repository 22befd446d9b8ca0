package fencing

import (
	"errors"
	"os"
	"testing"
)

func TestARetiredStoreWritesNothing(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	s.Retire()
	if err := s.Remember(t.Context(), Pair{N: 7}); !errors.Is(err, os.ErrClosed) || HasEpoch(dir) {
		t.Errorf("got %v, and an epoch file: %t", err, HasEpoch(dir))
	}
}
