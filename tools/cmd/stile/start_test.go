package main

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Each job starts the program three times, see package lazy.
func TestPackagesComputeLittleAtTheStart(t *testing.T) {
	t.Parallel()
	const mostAllocations = 100
	trace := run(t, []string{"GODEBUG=inittrace=1"}, "--version").stderr
	packages := regexp.MustCompile(`(?m)^init (\S+/tools/cmd/stile\S*) .* (\d+) allocs$`).FindAllStringSubmatch(trace, -1)
	if len(packages) == 0 {
		t.Fatalf("the trace has no package of stile:\n%s", trace)
	}
	for _, found := range packages {
		allocations, _ := strconv.Atoi(found[2])
		isServersCopy := strings.HasSuffix(found[1], "/spelling") // so it can't import lazy
		if allocations > mostAllocations && !isServersCopy {
			t.Errorf("the initialization of %s allocates %d times, want at most %d", found[1], allocations, mostAllocations)
		}
	}
}
