package client

import (
	"runtime"
	"sync"
	"time"
	"weak"
)

// errorDurations has a duration for each [Error] whose message names one. The duration can't be in Err, which
// programs compare with the errors of this package. And a private field would make cmp.Diff panic.
type errorDurations struct {
	all sync.Map // from weak.Pointer[Error] to time.Duration
}

var (
	lostLeases   errorDurations // the length of a lease that has run out (SPEC.md 13.33)
	resumeLimits errorDurations // how long a resume has asked in vain (SPEC.md 13.22)
)

func (t *errorDurations) set(e *Error, d time.Duration) {
	if d == 0 {
		return
	}
	key := weak.Make(e)
	t.all.Store(key, d)
	runtime.AddCleanup(e, func(key weak.Pointer[Error]) { t.all.Delete(key) }, key)
}

// of returns 0 if the message names no such duration.
func (t *errorDurations) of(e *Error) time.Duration {
	value, _ := t.all.Load(weak.Make(e))
	d, _ := value.(time.Duration)
	return d
}
