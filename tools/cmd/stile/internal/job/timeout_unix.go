//go:build unix

package job

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

// timeoutSignalsWithin is how late the signal of timeout(1) may be. Later signals are keys again, because
// timeout may have been only the first step of the job.
const timeoutSignalsWithin = 2 * time.Second

// timeoutCall matches timeout(1), its options, and the number and the unit of its duration.
var timeoutCall = lazy.Regexp(`(?:^|[\s/])g?timeout(?: (?:-[fpv]*[ks]|--[ks][a-z-]*) \S+| -\S+)* (?:(\d{1,9}(?:\.\d+)?)([smhd]?) )?`)

// timeoutOf returns for how long timeout(1) in a command line sends no signal of its own, or 0 if that is unknown.
// timeout may stand behind a wrapper such as nice, or in the argument of a shell.
func timeoutOf(args []string) time.Duration {
	const longest = 365 * 24 * time.Hour // avoids an overflow
	units := map[string]time.Duration{"": time.Second, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
	var all []time.Duration
	for _, call := range timeoutCall().FindAllStringSubmatch(strings.Join(args, " "), -1) {
		number, _ := strconv.ParseFloat(call[1], 64) // 0 for a duration like $LIMIT
		all = append(all, time.Duration(min(number*float64(units[call[2]]), float64(longest))))
	}
	if len(all) == 0 {
		return 0
	}
	return slices.Min(all)
}
