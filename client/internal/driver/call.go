package driver

import (
	"context"
	"fmt"

	"github.com/stile-lock/stile/client/internal/machine"
)

// waiter is a caller that waits for its call. Waiters are reused, so that a call allocates nothing.
type waiter struct {
	call       machine.Call
	done       chan struct{} // gets one value for each call
	isFinished bool
	next       *waiter  // in afterwards
	funcs      []func() // of [Driver.Later]
}

// Call runs start in a step, and waits until the machine has finished the call. If ctx ends before that, it
// abandons the call.
func (d *Driver) Call(ctx context.Context, start func(m *machine.Machine, call *machine.Call)) machine.Result {
	w, isReused := d.waiters.Get().(*waiter)
	if !isReused {
		w = &waiter{done: make(chan struct{}, 1)}
		w.call.Waiter = w
	}
	start(d.Lock(), &w.call)
	own := d.settle(!d.hasManyCallers)
	if own == nil {
		d.unlock().run()
	} else {
		own.writeFor(w)
	}
	d.await(ctx, w)

	for _, f := range w.funcs {
		f()
	}
	w.funcs = nil
	result := w.call.Result
	w.call.Reset()
	w.isFinished = false
	d.waiters.Put(w)
	return result
}

func (d *Driver) await(ctx context.Context, w *waiter) {
	if ctx.Done() == nil {
		<-w.done // a select costs more
		return
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		reason := ContextError(ctx)
		d.Lock().Abandon(&w.call, reason)
		d.Unlock()
		<-w.done
	}
}

// ContextError returns the error of a context with its cause, or nil if it has not ended.
func ContextError(ctx context.Context) error {
	err := ctx.Err()
	if err == nil {
		return nil
	}
	cause := context.Cause(ctx)
	if cause != nil && cause != err {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}
