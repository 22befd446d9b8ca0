package clusterloop

import (
	"errors"
	"runtime"
	"sync"
	"testing"
)

func TestPartsRunTogetherAndNoErrorIsLost(t *testing.T) {
	want := partsFor(runtime.GOMAXPROCS(0), runtime.NumCPU())
	damaged := errors.New("damaged")
	var begun sync.WaitGroup
	begun.Add(want)
	err := onAllCores(func(part, parts int) error {
		begun.Done()
		begun.Wait()
		if part == want-1 && parts == want {
			return damaged
		}
		return nil
	})
	if !errors.Is(err, damaged) {
		t.Errorf("got %v, want the error of the last part", err)
	}
}

func TestPartsFitTheCores(t *testing.T) {
	for _, c := range []struct{ procs, cores, want int }{{1, 1, 1}, {2, 2, 2}, {2, 16, 1}, {3, 16, 3}, {16, 16, 4}} {
		got := partsFor(c.procs, c.cores)
		if got != c.want {
			t.Errorf("%d of %d cores: got %d parts, want %d", c.procs, c.cores, got, c.want)
		}
	}
}
