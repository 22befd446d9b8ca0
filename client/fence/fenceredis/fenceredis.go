// Package fenceredis guards data in Redis. One script atomically checks the token,
// remembers it, and runs the commands.
//
//	rdb := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1}) // go-redis; see below
//	guard := fenceredis.New(func(ctx context.Context, script string, keys []string, args ...any) (any, error) {
//		return rdb.Eval(ctx, script, keys, args...).Result()
//	})
//	_, err := guard.Do(ctx, lock, []string{"doc:7"},
//		fenceredis.Cmd{"HSET", "doc:7", "body", body})
//	if errors.Is(err, fence.ErrStale) {
//		// a later holder has used the guard; nothing was written
//	}
//
// The guard keeps the greatest token of a key in "stile-fence:{KEY}". Redis
// Cluster needs all keys of a script in one slot, so use the same hash tag for the
// data there: "doc:{orders/42}" for the lock "orders/42". A key that begins with
// "}" can't be a hash tag, and is refused.
//
// Tokens of different Stile clusters can't be compared. Give each cluster its own
// prefix with [Guard.WithPrefix].
//
// # What commands do
//
// A Redis client that retries the script may run its commands twice, because the
// same token is accepted again: DECRBY would count twice without an error.
// go-redis retries unless MaxRetries is -1. Disable retries, or use only
// idempotent commands, such as SET, HSET and SADD.
//
// Integer replies pass through Lua, which has 53 bits. Beyond 2^53, INCRBY counts
// correctly but its reply is rounded. Read such a number with GET.
//
// # What Redis forgets
//
// Redis must not lose the tokens, so set maxmemory-policy noeviction. A failover
// that loses the last writes loses their tokens too. Keep critical data in a
// durable database.
package fenceredis

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/client/fence"
)

// Script is the Lua script, for callers that load it themselves. Its first lines
// describe its arguments and its reply.
//
//go:embed fence.lua
var Script string

// Eval is the command EVAL of a client of Redis: it runs the script with the
// keys and args, and returns the answer as a []any of int64, string or []byte,
// nil, and []any. One that sends EVALSHA first saves sending the script.
type Eval func(ctx context.Context, script string, keys []string, args ...any) (any, error)

// Cmd is a command of Redis with its arguments: strings, []byte, and numbers
// as the client takes them. It has [MaxWords] words at most.
type Cmd []any

// MaxWords limits the words of a command, including its name. Lua can't pass many
// more.
const MaxWords = 7000

// Guard keeps greatest tokens in Redis. It is safe for use by many goroutines
// if its [Eval] is.
type Guard struct {
	eval   Eval
	prefix string
}

// New returns a guard whose keys begin with "stile-fence:".
func New(eval Eval) *Guard { return &Guard{eval: eval, prefix: "stile-fence:"} }

// WithPrefix returns an independent guard whose keys begin with prefix. It panics
// if the prefix contains "{", which would start a hash tag.
func (g *Guard) WithPrefix(prefix string) *Guard {
	if strings.Contains(prefix, "{") {
		panic(fmt.Sprintf("fenceredis: the prefix %q has a {, which is for the key that follows", prefix))
	}
	return &Guard{eval: g.eval, prefix: strings.Clone(prefix)}
}

// KeyOf returns the name under which the greatest token of a lock's key is
// kept.
func (g *Guard) KeyOf(key string) string { return g.prefix + "{" + key + "}" }

// Check accepts the grant if its token is not lower than the greatest one seen
// for the key, and remembers it unless it is that of a share. A write that
// follows may come after the next holder's; [Guard.Do] makes the two one step.
// Check alone is right before reading.
func (g *Guard) Check(ctx context.Context, grant fence.Keyed) error {
	_, err := g.Do(ctx, grant, nil)
	return err
}

// Do checks as [Guard.Check] does and runs the commands, all in one step, and
// returns their answers. keys are the names that the commands touch; only
// Redis Cluster looks at them.
//
// Redis doesn't roll back: if a command fails, the earlier ones stay done, and Do
// returns the error of [Eval]. After a connection error the outcome is unknown.
// Nothing was done after a [*fence.StaleError], an error that wraps
// [fence.ErrInvalid], or an error about an invalid command or key.
func (g *Guard) Do(ctx context.Context, grant fence.Keyed, keys []string, cmds ...Cmd) ([]any, error) {
	if err := fence.Validate(grant); err != nil {
		return nil, err
	}
	if strings.HasPrefix(grant.Key(), "}") {
		return nil, fmt.Errorf("fenceredis: the key %q begins with a }, so that Redis Cluster can't tell it from braces around nothing: guard by another key", grant.Key())
	}
	args := []any{strconv.FormatUint(grant.Token(), 10), ""}
	if fence.GrantOf(grant).Shared() {
		args[1] = "shared"
	}
	for i, cmd := range cmds {
		if len(cmd) == 0 {
			return nil, fmt.Errorf("fenceredis: command %d of %d is empty", i+1, len(cmds))
		}
		if len(cmd) > MaxWords {
			return nil, fmt.Errorf("fenceredis: command %d of %d has %d words, more than %d: split it", i+1, len(cmds), len(cmd), MaxWords)
		}
		args = append(append(args, len(cmd)), cmd...)
	}
	answer, err := g.eval(ctx, Script, append([]string{g.KeyOf(grant.Key())}, keys...), args...)
	if err != nil {
		return nil, err
	}
	parts, _ := answer.([]any)
	if len(parts) > 0 {
		switch code, _ := parts[0].(int64); {
		case code == 1:
			return parts[1:], nil
		case len(parts) == 2:
			seen, err := strconv.ParseUint(text(parts[1]), 10, 64)
			if err == nil {
				return nil, &fence.StaleError{Key: grant.Key(), Token: grant.Token(), Seen: seen}
			}
		}
	}
	return nil, fmt.Errorf("fenceredis: the script answered %v: is %q the guard's own?", answer, g.KeyOf(grant.Key()))
}

func text(v any) string {
	if b, ok := v.([]byte); ok {
		return string(b)
	}
	s, _ := v.(string)
	return s
}
