package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// failover kills the active under load and brings it back.
func failover(ctx context.Context, ns *rig.Cluster) error {
	say("5. The active node dies", "Five clients take and release locks all the time. The active node is killed (kill -9)",
		"and started again. No call may fail, and tokens must rise on every key.")
	var (
		stopped atomic.Bool
		done    atomic.Int64
		wg      sync.WaitGroup
		failed  = make(chan error, 1)
	)
	for w := range 5 {
		c, err := client.Dial(ctx, ns.Addrs(), client.Logger(slog.New(slog.DiscardHandler)))
		if err != nil {
			return err
		}
		defer c.Close()
		wg.Go(func() {
			if err := work(ctx, c, fmt.Sprintf("job-%d", w), &stopped, &done); err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	count := func() {
		time.Sleep(500 * time.Millisecond)
		step("%d grants so far, no call has failed", done.Load())
	}
	count()
	step("kill -9 of node 0")
	first := ns.Nodes()[0]
	first.Kill()
	if err := waitActive(ns, 1); err != nil {
		return err
	}
	count()
	step("node 0 is started again; it becomes active when it has the whole table")
	if err := first.Start(); err != nil {
		return err
	}
	if err := waitActive(ns, 0); err != nil {
		return err
	}
	count()
	stopped.Store(true)
	wg.Wait()
	select {
	case err := <-failed:
		return err
	default:
	}
	step("%d grants in all, no failed acquire, tokens rose on every key", done.Load())
	return nil
}

// waitActive waits for the node with this id, which counts from 0 as in Stile. The rig counts from 1.
func waitActive(ns *rig.Cluster, id int) error {
	n := ns.Nodes()[id]
	if _, err := ns.WaitActive(n.ID, rig.Patience); err != nil {
		return err
	}
	s, err := n.Status()
	if err == nil {
		step("node %d is active: %s", id, s.Cluster.Reason)
	}
	return err
}

// work takes and releases one key until it is told to stop.
func work(ctx context.Context, c *client.Client, key string, stopped *atomic.Bool, done *atomic.Int64) error {
	var last uint64
	for !stopped.Load() {
		lock, err := c.Acquire(ctx, key, client.Wait(10*time.Second), client.Lease(2*time.Second))
		if err != nil {
			return fmt.Errorf("an acquire of %s failed: %w", key, err)
		}
		token := lock.Token()
		// A grant that was lost with its node is not held any more; that is
		// what the token is for.
		if err := lock.Release(ctx); err != nil && !errors.Is(err, client.ErrNotHeld) {
			return fmt.Errorf("a release of %s failed: %w", key, err)
		}
		if token <= last {
			return fmt.Errorf("the token of %s went from %d to %d", key, last, token)
		}
		last = token
		done.Add(1)
	}
	return nil
}
