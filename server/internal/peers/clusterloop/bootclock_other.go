//go:build !linux

package clusterloop

import "time"

var origin = time.Now()

// clock is monotonic. It depends on the system whether it runs while the machine sleeps.
func clock() time.Duration { return time.Since(origin) + time.Hour }
