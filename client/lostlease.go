package client

import (
	"runtime"
	"sync"
	"time"
	"weak"
)

// lostLeases has the length of the lease for each [Error] whose message names one (SPEC.md 13.33). The length can't
// be in Err, which programs compare with ErrLeaseLost. And a private field would make cmp.Diff panic.
var lostLeases sync.Map // from weak.Pointer[Error] to time.Duration

func (e *Error) setLostLease(lease time.Duration) {
	if lease == 0 {
		return
	}
	key := weak.Make(e)
	lostLeases.Store(key, lease)
	runtime.AddCleanup(e, func(key weak.Pointer[Error]) { lostLeases.Delete(key) }, key)
}

// lostLease returns 0 if the message names no lease.
func (e *Error) lostLease() time.Duration {
	value, _ := lostLeases.Load(weak.Make(e))
	lease, _ := value.(time.Duration)
	return lease
}
