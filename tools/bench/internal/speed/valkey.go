package speed

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/valkey-io/valkey-go"
)

// valkeyLock is the fastest correct lock on Valkey 9: SET with NX and PX, and DELIFEQ. valkey-go
// pipelines the commands of concurrent callers by itself.
func valkeyLock(ctx context.Context, options valkey.ClientOption) (Client, error) {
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
		err := acquireOnValkey(ctx, c, keys[0], value)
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
func acquireOnValkey(ctx context.Context, c valkey.Client, key, value string) error {
	for {
		err := c.Do(ctx, c.B().Set().Key(key).Value(value).Nx().Px(lease).Build()).Error()
		if !valkey.IsValkeyNil(err) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}
