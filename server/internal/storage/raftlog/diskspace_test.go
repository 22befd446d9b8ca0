package raftlog

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

func TestProblemsOfTheSpace(t *testing.T) {
	const MiB = 1 << 20
	space := func(log, free, volume int64) wal.Space {
		return wal.Space{Log: log * MiB, Free: free * MiB, Volume: volume * MiB}
	}
	for _, c := range []struct {
		space wal.Space
		full  bool
		fill  float64
		want  string
	}{
		{space(1, 32, 1000), false, warnFill, ""},
		{space(1, 8, 16), false, 0, ""},
		{space(1, 31, 1000), false, 0, "filling up: 31 MiB are free for the log in dir, which has 1 MiB; other files fill the volume of 1000 MiB"},
		{space(1, 7, 16), false, 0, "the locks and their log fill"},
		{wal.Space{Log: 1 * MiB, Removed: 9 * MiB, Free: 6 * MiB, Volume: 16 * MiB}, false, 0, "the locks and their log fill"},
		{space(100, 900, 1000), false, 0.71, "filling up"},
		{space(100, 900, 1000), true, 2, "too full for new locks"},
	} {
		got := strings.Join(spaceProblems(c.space, "dir", c.full, c.fill), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
