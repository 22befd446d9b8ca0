// Package driver runs a machine on sockets, goroutines and one timer. It decides nothing.
//
//   - driver.go: the steps of the machine, and its effects
//   - call.go: the wait of a caller
//   - socket.go: dialling, reading and writing
//   - loan.go: a lone caller reads its own answers
package driver

import (
	"sync"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
)

// Settings are fixed for the life of a driver.
type Settings struct {
	Planner *transport.Planner
	Dial    transport.DialFunc
	// Handle gets the effects that are not about connections or calls, while the machine is locked.
	Handle func(machine.Effect)
}

// Driver owns one machine. Each step runs in the goroutine that has its input, between Lock and Unlock.
type Driver struct {
	settings Settings
	start    time.Time // the machine's Start
	waiters  sync.Pool

	// mu guards the machine, the sockets and the fields below. No code of the user's runs under it, and nobody
	// reads or writes a connection.
	mu      sync.Mutex
	machine *machine.Machine
	timer   *time.Timer
	timerAt machine.Time // never later than the machine's deadline
	due     afterwards

	hasManyCallers bool // the last read has finished several calls
	goroutines     int
	idle           chan struct{} // nil unless somebody waits for it
}

// afterwards is what a step leaves for the time when the machine is unlocked.
type afterwards struct {
	funcs       []func()
	first, last *waiter // of the calls that have finished
	finished    int
}

// New returns a driver whose machine begins with the first step.
func New(m *machine.Machine, settings Settings) *Driver {
	d := &Driver{settings: settings, start: time.Now(), machine: m, timerAt: machine.Never}
	d.timer = time.AfterFunc(time.Hour, d.onTimer)
	d.timer.Stop()
	return d
}

// Lock begins a step, and returns the machine.
func (d *Driver) Lock() *machine.Machine {
	d.mu.Lock()
	d.machine.SetTime(d.now())
	if d.machine.Deadline() <= d.machine.Now() {
		d.runTimers()
	}
	return d.machine
}

// runTimers is a step of its own. Its hooks get goroutines, because whoever has come first has nothing to do with
// them: that may be the writer, or a caller that holds a mutex which a hook needs.
func (d *Driver) runTimers() {
	d.settle(false)
	for _, f := range d.due.funcs {
		go f()
	}
	d.due.wake()
	d.due = afterwards{}
}

func (d *Driver) now() machine.Time { return machine.Start + time.Since(d.start) }

// Unlock ends a step.
func (d *Driver) Unlock() {
	d.settle(false)
	d.unlock().run()
}

// TimeOf converts a time of the machine. The wall clock of the result is today's, even if it was set meanwhile.
func (d *Driver) TimeOf(t machine.Time) time.Time {
	now := time.Now()
	return now.Add(t - machine.Start - now.Sub(d.start))
}

// Later has f run when the machine is unlocked. It is for [Settings.Handle], and for the user's code, which may block.
// So f runs in the caller that has caller as its [machine.Call.Waiter], before its call returns. If caller is nil,
// f runs in the caller that has made this step, or else in a goroutine of its own.
func (d *Driver) Later(caller any, f func()) {
	w, isCaller := caller.(*waiter)
	if isCaller {
		w.funcs = append(w.funcs, f)
		return
	}
	d.due.funcs = append(d.due.funcs, f)
}

// settleApart is settle for a step that no caller has made.
func (d *Driver) settleApart() {
	d.doEffects(false)
	for _, f := range d.due.funcs {
		d.spawn(f)
	}
	d.due.funcs = nil
	d.tellIfIdle()
}

// unlockApart is Unlock for a step that no caller has made.
func (d *Driver) unlockApart() {
	d.settleApart()
	d.unlock().wake()
}

// settle does the effects of a step. With mayWrite, it may return a socket whose writer the caller has become.
func (d *Driver) settle(mayWrite bool) (own *socket) {
	own = d.doEffects(mayWrite)
	d.tellIfIdle()
	return own
}

func (d *Driver) doEffects(mayWrite bool) (own *socket) {
	effects := d.machine.Settle()
	for _, effect := range effects {
		switch e := effect.(type) {
		case machine.Finish:
			d.due.add(e.Call.Waiter.(*waiter))
		case machine.Write:
			s := d.socketOf(e.Conn)
			if mayWrite && own == nil && s.takeOwnWrite() {
				own = s
			} else {
				s.findWriter()
			}
		case machine.Prepare:
			d.socketOf(e.Conn).prepare()
		case machine.Dial:
			d.socketOf(e.Conn).dial()
		case machine.HalfClose:
			d.socketOf(e.Conn).halfClose()
		case machine.Reset:
			d.socketOf(e.Conn).reset()
		default:
			d.settings.Handle(effect)
		}
	}
	clear(effects)
	d.setTimer()
	return own
}

// unlock returns what is left to do. Callers are woken only then, or each would wake up just to wait for the lock.
func (d *Driver) unlock() afterwards {
	due := d.due
	d.due = afterwards{}
	d.mu.Unlock()
	return due
}

func (a *afterwards) add(w *waiter) {
	w.isFinished = true
	if a.last == nil {
		a.first = w
	} else {
		a.last.next = w
	}
	a.last = w
	a.finished++
}

func (a afterwards) isEmpty() bool { return a.first == nil && a.funcs == nil }

func (a afterwards) run() {
	a.wake()
	for _, f := range a.funcs {
		f()
	}
}

func (a afterwards) wake() {
	for w := a.first; w != nil; {
		next := w.next
		w.next = nil
		w.done <- struct{}{}
		w = next
	}
}

// setTimer leaves the timer alone if it fires soon enough, as it does on a busy client.
func (d *Driver) setTimer() {
	deadline := d.machine.Deadline()
	switch {
	case deadline < d.timerAt:
		d.timerAt = deadline
		// A long step may have passed the deadline. A timer of 0 can crash testing/synctest under -race.
		d.timer.Reset(max(deadline-d.now(), time.Nanosecond))
	case deadline == machine.Never:
		d.timerAt = deadline
		d.timer.Stop()
	}
}

func (d *Driver) onTimer() {
	d.Lock()
	d.timerAt = machine.Never
	d.unlockApart()
}

// spawn runs f in a goroutine that [Driver.Idle] waits for.
func (d *Driver) spawn(f func()) {
	d.goroutines++
	go func() {
		f()
		d.Lock()
		d.goroutines--
		d.unlockApart()
	}()
}

// Idle returns a channel that is closed when the machine has disconnected, and all goroutines have ended. It is
// called within a step.
func (d *Driver) Idle() <-chan struct{} {
	if d.idle == nil {
		d.idle = make(chan struct{})
	}
	return d.idle
}

func (d *Driver) tellIfIdle() {
	if d.idle != nil && d.goroutines == 0 && d.machine.IsDisconnected() {
		close(d.idle)
		d.idle = nil
	}
}
