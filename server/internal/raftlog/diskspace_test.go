package raftlog

import (
	"strings"
	"testing"
)

func TestProblemsOfTheSpace(t *testing.T) {
	const MiB = 1 << 20
	for _, c := range []struct {
		space Space
		full  bool
		fill  float64
		want  string
	}{
		{Space{1 * MiB, 32 * MiB, 1000 * MiB}, false, warnFill, ""},
		{Space{1 * MiB, 8 * MiB, 16 * MiB}, false, 0, ""},
		{Space{1 * MiB, 31 * MiB, 1000 * MiB}, false, 0, "filling up: 31 MiB are free for the log in dir, which has 1 MiB; other files fill the volume of 1000 MiB"},
		{Space{1 * MiB, 7 * MiB, 16 * MiB}, false, 0, "the locks and their log fill"},
		{Space{100 * MiB, 900 * MiB, 1000 * MiB}, false, 0.71, "filling up"},
		{Space{100 * MiB, 900 * MiB, 1000 * MiB}, true, 2, "too full for new locks"},
	} {
		got := strings.Join(c.space.problems("dir", c.full, c.fill), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
