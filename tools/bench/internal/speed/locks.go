package speed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/valkey-io/valkey-go"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/stile-lock/stile/client"
)

const lease = 30 * time.Second

// Block runs work while it holds the keys. Only Stile takes more than one key.
type Block func(ctx context.Context, keys []string, work func()) error

// Client returns the Block of one more caller.
type Client func() (Block, error)

// Dial returns a client of a library. Its connections end with ctx.
func Dial(ctx context.Context, library, addrs string) (Client, error) {
	switch library {
	case "stile":
		return stile(ctx, addrs)
	case "stile-fast":
		return stile(ctx, addrs, client.FastRelease())
	case "stile-exit":
		return stile(ctx, addrs, client.FreeAfterExit(0))
	case "valkey":
		options, err := valkey.ParseURL(valkeyURL(addrs))
		if err != nil {
			return nil, err
		}
		return valkeyLock(ctx, options, 0)
	case "valkey-wait":
		return valkeyLock(ctx, valkey.ClientOption{InitAddress: []string{addrs}}, 2)
	case "sentinel":
		return valkeyLock(ctx, valkey.ClientOption{
			InitAddress: strings.Split(addrs, ","), Sentinel: valkey.SentinelOption{MasterSet: SentinelMaster},
		}, 0)
	case "postgres":
		return func() (Block, error) { return postgres(ctx, addrs) }, nil
	case "etcd":
		return etcd(ctx, addrs)
	}
	return nil, fmt.Errorf("there is no library %q", library)
}

func valkeyURL(addr string) string {
	if strings.Contains(addr, "://") {
		return addr
	}
	return "redis://" + addr
}

func stile(ctx context.Context, addrs string, options ...client.Option) (Client, error) {
	// A redirect must not lead the client around a relay.
	c, err := client.Dial(ctx, addrs, append(options, client.OnlyListed())...)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	block := func(ctx context.Context, keys []string, work func()) error {
		if len(keys) == 1 {
			return c.Do(ctx, keys[0], func(context.Context, *client.Lock) error { work(); return nil }, client.Lease(lease))
		}
		return c.DoAll(ctx, keys, func(context.Context, *client.Locks) error { work(); return nil }, client.Lease(lease))
	}
	return func() (Block, error) { return block, nil }, nil
}

// SentinelMaster is the name under which the sentinels know Valkey.
const SentinelMaster = "locks"

var errNotHeld = errors.New("the key was not held at its release")

// PostgresURL is the address of a server as pgx takes it.
func PostgresURL(addr string) string {
	return "postgres://postgres@" + addr + "/postgres?sslmode=disable"
}

// postgres takes advisory locks on a connection of its own. pgx prepares the statements.
func postgres(ctx context.Context, addr string) (Block, error) {
	c, err := pgx.Connect(ctx, PostgresURL(addr))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.PgConn().Conn().Close() })
	return func(ctx context.Context, keys []string, work func()) error {
		if _, err := c.Exec(ctx, "select pg_advisory_lock(hashtext($1))", keys[0]); err != nil {
			return err
		}
		work()
		var held bool
		err := c.QueryRow(ctx, "select pg_advisory_unlock(hashtext($1))", keys[0]).Scan(&held)
		if err == nil && !held {
			return errNotHeld
		}
		return err
	}, nil
}

// etcd gives each caller a session, which it keeps for all its locks.
func etcd(ctx context.Context, addrs string) (Client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(addrs, ","), Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() (Block, error) {
		session, err := concurrency.NewSession(c)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context, keys []string, work func()) error {
			m := concurrency.NewMutex(session, keys[0])
			if err := m.Lock(ctx); err != nil {
				return err
			}
			work()
			return m.Unlock(ctx)
		}, nil
	}, nil
}
