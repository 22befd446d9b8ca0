package speed

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/valkey-io/valkey-go"
)

// valkeyLock is the fastest correct lock on Valkey 9: SET with NX and PX, and DELIFEQ. valkey-go
// pipelines the commands of concurrent callers by itself. A grant waits until so many replicas have it.
func valkeyLock(ctx context.Context, options valkey.ClientOption, replicas int64) (Client, error) {
	c, err := valkey.NewClient(options)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, c.Close)
	block := func(ctx context.Context, keys []string, work func()) error {
		// valkey-go lets a lone caller read its own answer, but not if a context without a deadline can be cancelled.
		_, limited := ctx.Deadline()
		if !limited {
			ctx = context.WithoutCancel(ctx)
		}
		value := rand.Text()
		err := acquireOnValkey(ctx, c, keys[0], value, replicas)
		if err != nil {
			return err
		}
		work()
		deleted, err := c.Do(ctx, c.B().Delifeq().Key(keys[0]).Value(value).Build()).AsInt64()
		if err == nil && deleted != 1 {
			return errNotHeld
		}
		return err
	}
	return func() (Block, error) { return block, nil }, nil
}

// acquireOnValkey tries a held key again after 1 ms, because Valkey has no queue.
func acquireOnValkey(ctx context.Context, c valkey.Client, key, value string, replicas int64) error {
	for {
		err := setOnValkey(ctx, c, key, value, replicas)
		if !valkey.IsValkeyNil(err) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// setOnValkey sends WAIT in the same write as SET, which saves a round trip. WAIT blocks its connection, and covers
// only that connection's writes, so valkey-go sends both on a connection that no other caller uses meanwhile.
func setOnValkey(ctx context.Context, c valkey.Client, key, value string, replicas int64) error {
	set := c.B().Set().Key(key).Value(value).Nx().Px(lease).Build()
	if replicas == 0 {
		return c.Do(ctx, set).Error()
	}
	answers := c.DoMulti(ctx, set, c.B().Wait().Numreplicas(replicas).Timeout(lease.Milliseconds()).Build())
	err := answers[0].Error()
	if err != nil {
		return err
	}
	acknowledged, err := answers[1].AsInt64()
	if err == nil && acknowledged < replicas {
		return fmt.Errorf("only %d of %d replicas have acknowledged the grant", acknowledged, replicas)
	}
	return err
}
