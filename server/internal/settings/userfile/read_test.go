package userfile

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// onHungMount runs a test in which the files below hung/ block until it calls repair.
func onHungMount(t *testing.T, test func(t *testing.T, reads *atomic.Int64, repair func())) {
	original := loadFile
	defer func() { loadFile = original }()
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		repaired := make(chan struct{})
		loadFile = func(name string, _ int) File {
			if strings.HasPrefix(name, "hung/") {
				reads.Add(1)
				<-repaired
			}
			return File{Raw: []byte(name)}
		}
		test(t, &reads, func() {
			close(repaired)
			synctest.Wait()
		})
	})
}

func TestBlockedFilesDelayTheOthersOnce(t *testing.T) {
	onHungMount(t, func(t *testing.T, reads *atomic.Int64, repair func()) {
		began := time.Now()
		for range 10 {
			files := LoadEach([]string{"hung/a", "hung/b", "good"}, 100)
			if files[0].Err == nil || files[1].Err == nil || string(files[2].Raw) != "good" {
				t.Errorf("%+v", files)
			}
		}
		if took := time.Since(began); took > readTimeout+time.Second || reads.Load() != 2 {
			t.Errorf("ten rounds took %v, and left %d reads", took, reads.Load())
		}
		repair()
		if f := Load("hung/a"); f.Err != nil {
			t.Errorf("after the repair: %v", f.Err)
		}
	})
}

func TestBlockedReadsAreLimited(t *testing.T) {
	onHungMount(t, func(t *testing.T, reads *atomic.Int64, repair func()) {
		defer repair()
		var names []string
		for i := range 4 * maxBlocked {
			names = append(names, fmt.Sprint("hung/", i))
		}
		LoadEach(names, 100)
		LoadEach(names, 100)
		if reads.Load() != maxBlocked {
			t.Errorf("%d reads block", reads.Load())
		}
		if f := Load("own"); f.Err != nil {
			t.Errorf("a file of the node itself: %v", f.Err)
		}
	})
}
