// Package threads keeps stile and its watchdog working when a job uses up the limit on threads.
package threads

import (
	"runtime"
	"sync"
)

// These are enough threads for the goroutines that can be in a system call at the same time. More would be
// missing for the job.
const (
	OfStile    = 7
	OfWatchdog = 4
)

// Reserve makes Go's runtime keep n threads for later. A container's pids limit, TasksMax= and ulimit -u count this
// process together with the job, and the runtime aborts if it can't create a thread. It never ends an idle thread.
func Reserve(n int) {
	runtime.GOMAXPROCS(1) // otherwise each CPU may need a thread; unlike the environment variable, the job doesn't inherit this
	var locked, unlocked sync.WaitGroup
	locked.Add(n)
	for range n {
		unlocked.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	unlocked.Wait()
}
