// Package lazy puts work off until it is needed. Each job starts the program three times: as stile, as the
// watchdog and as the starter. All three would pay for whatever a package computes at its initialization.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp is [regexp.MustCompile] at the first call of the result.
func Regexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
