//go:build !linux

package locktable

import "time"

var started = time.Now()

func cpuTime() time.Duration { return time.Since(started) }
