//go:build unix

package job

import (
	"strings"
	"testing"
	"time"
)

var timeouts = map[string]time.Duration{
	"timeout 30 rsync":                          30 * time.Second,
	"/usr/bin/timeout 1.5m rsync":               90 * time.Second,
	"nice -n 5 timeout 1h rsync":                time.Hour,
	"sh -c cd /; exec timeout 2d rsync":         48 * time.Hour,
	"timeout -k 50 -s 2 10s rsync":              10 * time.Second,
	"timeout -vk50 -sINT --foreground 10 rsync": 10 * time.Second,
	"timeout --kill-after 50 --signal=2 10 cp":  10 * time.Second,
	"timeout --kill-after=50 10 20 cp":          10 * time.Second,
	"sh -c timeout 1h cp; timeout 3 rsync":      3 * time.Second,
	"sh -c timeout $LIMIT rsync":                0,
	"sh -c timeout -k 50 $LIMIT rsync":          0,
	"rsync --timeout 30 a b":                    0,
	"bash -i":                                   0,
}

func TestTimeoutOf(t *testing.T) {
	for line, want := range timeouts {
		got := timeoutOf(strings.Fields(line))
		if got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}

func FuzzTimeoutOf(f *testing.F) {
	for line := range timeouts {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		got := timeoutOf([]string{line})
		if got < 0 || got > 0 && !strings.Contains(line, "timeout ") {
			t.Errorf("%q: got %v", line, got)
		}
	})
}
