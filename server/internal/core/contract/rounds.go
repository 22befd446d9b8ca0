package contract

import "fmt"

// maxRounds is how often a loop may repeat without progress. Correct rules need a few rounds.
const maxRounds = 1000

// Rounds bounds a loop that repeats until nothing changes. Without a bound, two rules that undo each
// other's work would keep a node from serving, from stopping, and from being replaced.
type Rounds struct {
	progress uint64
	idle     int
}

// Exceeded counts a round, and reports whether too many have passed since progress last rose. progress
// measures work of which there is only so much, such as the entries of a log. A loop without such work
// passes 0.
func (r *Rounds) Exceeded(progress uint64) bool {
	if progress > r.progress {
		r.progress, r.idle = progress, 0
	}
	r.idle++
	return r.idle > maxRounds
}

// Spinning is the reason for Environment.Fail when a loop has exceeded its Rounds.
func Spinning(loop string) string {
	return fmt.Sprintf("%s were repeated %d times without a result, which is a bug in Stile: start the node again, and report this error with the log lines before it", loop, maxRounds)
}
