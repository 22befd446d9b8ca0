package cli

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/client"
)

const (
	// jobTokensVariable has the tokens of a job and of all jobs around it, whereas STILE_TOKEN has only
	// the innermost. The name doesn't begin with STILE_, because stiled refuses unknown variables of that kind.
	jobTokensVariable = "_STILE_TOKENS"
	// maxJobTokens keeps the variable within the system's limit, also if each job starts its successor.
	maxJobTokens = 4000
	// longestLookPause is the limit for the growing pause between two looks at the holders.
	longestLookPause = time.Minute
)

// enclosingTokens returns the tokens of the jobs that have started this process.
func enclosingTokens() []string { return strings.Fields(os.Getenv(jobTokensVariable)) }

// jobTokensEntry returns the variable for a job that runs under locks.
func jobTokensEntry(locks []*client.Lock) string {
	var tokens []string
	for _, lock := range locks {
		tokens = append(tokens, strconv.FormatUint(lock.Token(), 10))
	}
	tokens = append(tokens, enclosingTokens()...)
	return jobTokensVariable + "=" + strings.Join(tokens[:min(len(tokens), maxJobTokens)], " ")
}

// sayIfOwnLock warns once if the wait for keys is a wait for the job that has started this process, until
// stop is called. It also warns without a terminal, because the job may otherwise hang in silence.
func (a *app) sayIfOwnLock(c *client.Client, keys ...string) (stop func()) {
	tokens := enclosingTokens()
	if len(tokens) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(a.ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		// A node names only the oldest holder of a key (SPEC.md 4.7), so a job with a share can show up later.
		for pause := hintAfter; ; pause = min(2*pause, longestLookPause) {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			at := slices.IndexFunc(keys, func(key string) bool { return isBlockedBy(ctx, c, key, tokens) })
			if at >= 0 {
				a.warn("still waiting for %q: the job that started this command is a holder of %q, and locks are not reentrant", strings.Join(keys, " "), keys[at])
				return
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// isBlockedBy reports whether the queue of key waits behind a lock with one of the tokens. The key alone
// would prove nothing: the job's lock may have ended, or may be a lock of another cluster.
func isBlockedBy(ctx context.Context, c *client.Client, key string, tokens []string) bool {
	holder, _ := c.Holder(ctx, key) // nil after an error, which the wait itself reports
	if holder == nil || holder.Waiting == 0 {
		return false
	}
	isRecord := strings.HasPrefix(holder.Value, "once until=") // it keeps the token of a job that has ended (SPEC.md 13.23)
	return !isRecord && slices.Contains(tokens, strconv.FormatUint(holder.Token, 10))
}
