package wal

import (
	"math/rand/v2"
	"testing"
	"time"
)

// However late and in whatever steps a file is freed, the room stays the same. What another program takes between two
// removals is missing at once.
func TestRoomOutlastsRemovals(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var r RemovedFiles
	var now time.Duration
	var log, removed int64
	room := int64(1 << 40)
	for step := range 10_000 {
		now += time.Second
		switch random.IntN(3) {
		case 0:
			log += random.Int64N(1 << 20)
		case 1:
			removed -= min(removed, random.Int64N(1<<21))
		case 2:
			if removed == 0 && random.IntN(2) == 0 {
				room -= random.Int64N(1<<21) - 1<<20
			} else if removed == 0 {
				removed = random.Int64N(log + 1)
				log -= removed
			}
		}
		got := r.Measure(now, log, room-log-removed)
		if got != removed {
			t.Fatalf("step %d: the removed files take %d bytes, and the estimate is %d", step, removed, got)
		}
	}
}

func TestSpaceThatDoesNotComeBack(t *testing.T) {
	var r RemovedFiles
	for _, step := range []struct {
		what            string
		now             time.Duration
		log, free, want int64
	}{
		{"the start", 0, 30, 1000, 0},
		{"a file with a hard link is removed", time.Hour, 10, 1000, 20},
		{"the log grows", time.Hour + time.Second, 30, 980, 20},
		{"another such file is removed, and the log has never had 40 bytes", 2 * time.Hour, 10, 980, 30},
		{"another program fills the volume", 2*time.Hour + freedWithin - 1, 10, 5, 30},
		{"the time is over", 2*time.Hour + freedWithin, 10, 5, 0},
	} {
		got := r.Measure(step.now, step.log, step.free)
		if got != step.want {
			t.Errorf("%s: the estimate is %d, want %d", step.what, got, step.want)
		}
	}
}
