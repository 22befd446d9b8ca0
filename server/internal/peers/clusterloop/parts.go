package clusterloop

import (
	"cmp"
	"runtime"
	"sync"
)

const (
	// maxParts limits the readers of a stored table. Each of them decodes all records, so more would gain little.
	maxParts = 4
	// leastProcs is what Go makes of a container's limit of two cores, and also of any lower limit.
	leastProcs = 2
)

// onAllCores is a cluster.InParts whose parts run at the same time.
func onAllCores(load func(part, parts int) error) error {
	errs := make([]error, partsFor(runtime.GOMAXPROCS(0), runtime.NumCPU()))
	var loading sync.WaitGroup
	for part := range errs {
		loading.Go(func() { errs[part] = load(part, len(errs)) })
	}
	loading.Wait()
	return cmp.Or(errs...)
}

// partsFor returns 1 if the node may have only one core, on which a second part would just add work.
func partsFor(procs, cores int) int {
	if procs == leastProcs && cores > leastProcs {
		return 1
	}
	return min(procs, maxParts)
}
