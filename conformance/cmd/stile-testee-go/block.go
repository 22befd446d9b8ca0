package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/stile-lock/stile/client"
)

// enter runs a block. It replies to the enter from inside, and to the leave afterwards.
func (t *testee) enter(ctx context.Context, c *client.Client, r request, opts []client.AcquireOption) reply {
	var leave request
	inside := func(answer reply) error {
		leaves := make(chan request, 1)
		t.mu.Lock()
		t.blocks[r.ID] = leaves
		t.mu.Unlock()
		t.reply(r, answer)
		leave = <-leaves
		if leave.Fail {
			return errors.New("the work failed")
		}
		return nil
	}
	var err error
	if len(r.Keys) > 0 {
		r.Key = r.Keys[0]
		err = c.DoAll(ctx, r.Keys, func(context.Context, *client.Locks) error { return inside(reply{"ok": true}) }, opts...)
	} else {
		err = c.Do(ctx, r.Key, func(work context.Context, lock *client.Lock) error { return inside(t.granted(work, r, lock)) }, opts...)
	}
	switch {
	case leave.ID == 0:
		return failed(err)
	case leave.Exit:
		os.Exit(0)
	case leave.Again && err == nil:
		leave.Key = r.Key
		t.reply(leave, t.acquire(ctx, c, leave, client.Wait(-1), client.Lease(30*time.Second)))
	default:
		t.reply(leave, or(reply{"ok": true}, err))
	}
	return nil
}

func (t *testee) leave(r request) reply {
	t.mu.Lock()
	defer t.mu.Unlock()
	leaves := t.blocks[r.Lock]
	if leaves == nil {
		return reply{"failed": fmt.Sprintf("leave: no block %d", r.Lock)}
	}
	delete(t.blocks, r.Lock)
	leaves <- r
	return nil
}
