package goclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol/testca"
)

// exitAfterBlocks is a program that leaves the answers to its releases unread.
func exitAfterBlocks(key string) {
	ctx := context.Background()
	c, err := client.DialEnv(ctx, client.FastRelease())
	for i := 0; i < 3 && err == nil; i++ {
		err = c.Do(ctx, key, func(context.Context, *client.Lock) error { return nil }, client.Lease(time.Hour))
	}
	if err != nil {
		panic(err)
	}
	os.Exit(0)
}

func TestExitAfterAFastReleaseLeavesTheKeyFree(t *testing.T) {
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	plain, secure := startNode(t), startNode(t, "--tls-cert", cert, "--tls-key", key)
	for n, env := range map[*node][]string{plain: nil, secure: {"STILE_TLS_CA=" + ca.File}} {
		for i := range 30 {
			cmd := exec.CommandContext(t.Context(), os.Args[0])
			// The race detector would sleep for a second before the exit.
			cmd.Env = append(env, "STILE_ADDRS="+n.Addr, fmt.Sprint("EXIT_AFTER=k", i), "GORACE=atexit_sleep_ms=0")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		within(t, 10*time.Second, "nothing is held", func() bool { return n.status(t).Held == 0 })
	}
}

// Alone a caller writes for itself, and among others it leaves that to the flusher.
func TestOwnTryAfterAFastReleaseIsGranted(t *testing.T) {
	n := startNode(t)
	c := dial(t, n.Addr, client.FastRelease())
	for _, callers := range []int{1, 16} {
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				keys := []string{fmt.Sprintf("a%d/%d", i, callers), fmt.Sprintf("b%d/%d", i, callers)}
				for range 100 {
					for _, err := range []error{
						c.Do(t.Context(), keys[0], func(context.Context, *client.Lock) error { return nil }, client.Wait(-1)),
						c.DoAll(t.Context(), keys, func(context.Context, *client.Locks) error { return nil }, client.Wait(-1)),
					} {
						// On a busy machine a try may end by its own clock, and leave a grant to be cancelled.
						if e, ok := errors.AsType[*client.Error](err); ok && e.Unserved {
							return
						} else if err != nil {
							t.Error(err)
							return
						}
					}
				}
			})
		}
		wg.Wait()
	}
}
