package clusterloop

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// maxPosted is how many calls can wait for the loop before post blocks.
const maxPosted = 256

// ErrStopped says that the loop has ended. Its text is for operators, so it names the node.
var ErrStopped = errors.New("node: stopped")

// Loop runs a member. Any goroutine may call its exported methods.
type Loop struct {
	cfg         Config
	peers       contract.List // with this node
	self        contract.Peer
	incarnation uint64

	node    Node
	member  contract.Member
	driver  Driver // of the member
	mesh    *transport.Mesh
	writers sync.WaitGroup // the goroutines that write to the state directory

	posts     chan func(now time.Duration)
	frames    chan func(now time.Duration) // the frames of the replication stream; posts come first
	wake      chan struct{}                // asks for a tick before the next regular one
	soon      chan func(now time.Duration) // see passSoon
	passing   sync.Mutex                   // held during each pass
	queued    atomic.Int32                 // posts and frames that have not been passed yet
	busySince atomic.Int64                 // when the loop's present call began; 0: it waits for work

	failed   chan error
	mayEnd   chan struct{} // closed when the member has stopped
	quit     chan struct{} // closed by Halt
	quitOnce sync.Once
	ended    chan struct{} // closed when the loop has ended

	links   links
	tokens  tokens
	version atomic.Int32 // the member's cluster version, for other goroutines

	// The role and the other node's term, as the node was last told. They are used only during a pass.
	role      contract.Role
	otherTerm replication.Epoch
}

// run is the goroutine that calls the member. Others can make a pass in its place with tryPass.
func (l *Loop) run() {
	defer close(l.ended)
	ticker := time.NewTicker(l.cfg.Heartbeat / 4)
	defer ticker.Stop()
	tick := l.driver.tick
	l.pass(tick)
	for {
		select {
		case <-l.quit:
			l.end()
			return
		case f := <-l.posts:
			l.passQueued(f)
		case f := <-l.frames:
			// Heartbeats wait for one frame of the stream, never for several.
			for len(l.posts) > 0 {
				l.passQueued(<-l.posts)
			}
			l.passQueued(f)
		case f := <-l.soon:
			l.pass(f)
		case <-l.wake:
			runtime.Gosched() // connections that have requests ready share the next entry of the log
			l.pass(tick)
		case <-ticker.C:
			l.watchClock()
			l.pass(tick)
		}
	}
}

// end counts a queued call that is never passed, so that tryPass fails from now on.
func (l *Loop) end() {
	l.passing.Lock()
	defer l.passing.Unlock()
	l.queued.Add(1)
	l.tokens.endWatch()
	l.links.lastHello = l.member.Hello()
}

// pass calls f with the time, and tells the node what has changed.
//
// After a pause of the process, the node must serve no request before the member has noticed the pause. Not every f makes the
// member look at the clock. So the node is told the time of the member's last look, and not the time of the pass.
func (l *Loop) pass(f func(time.Duration)) {
	l.passing.Lock()
	defer l.passing.Unlock()
	l.passLocked(f)
}

// passQueued is pass for a function that was posted.
func (l *Loop) passQueued(f func(time.Duration)) {
	l.pass(f)
	l.queued.Add(-1)
}

// tryPass makes a pass on the caller's goroutine, because waking the loop takes longer than most passes. It reports false, and
// does nothing, if the loop is busy, has ended, or has calls that must come first.
func (l *Loop) tryPass(f func(time.Duration)) bool {
	if !l.passing.TryLock() {
		return false
	}
	defer l.passing.Unlock()
	if l.queued.Load() > 0 {
		return false
	}
	l.passLocked(f)
	return true
}

// passSoon is tryPass, but leaves f to the loop if it can't pass f now. It never blocks, because it drops f while an
// earlier function waits. So f must always be the same function.
func (l *Loop) passSoon(f func(time.Duration)) {
	if l.tryPass(f) {
		return
	}
	select {
	case l.soon <- f:
	default:
	}
}

// passLocked is pass for a caller that holds l.passing.
func (l *Loop) passLocked(f func(time.Duration)) {
	now := l.cfg.Clock()
	l.busySince.Store(int64(now))
	defer l.busySince.Store(0)
	f(now)
	l.node.Passed(l.member.LastLook())
	l.passOnVersion()
	l.checkVersionsOfPeers()
	l.driver.passOn()
	l.node.SetCutOff(l.member.CutOff())
	if l.member.Role() != l.role {
		l.passOnRole()
	}
	id, term, known := l.member.Other()
	if known && term != l.otherTerm {
		l.otherTerm = term
		l.node.OtherBecameActive(l.member.Addr(id), term.N)
	}
}

func (l *Loop) passOnRole() {
	l.role = l.member.Role()
	l.node.RoleChanged(l.member.Status())
}

// post has the loop call f, unless the loop ends first.
func (l *Loop) post(f func(now time.Duration)) {
	l.queued.Add(1)
	select {
	case l.posts <- f:
	case <-l.quit:
	}
}

// call has the loop call f, and waits for that. It returns false if the loop has ended.
func (l *Loop) call(f func()) bool {
	done := make(chan struct{})
	l.post(func(time.Duration) {
		f()
		close(done)
	})
	select {
	case <-done:
		return true
	case <-l.ended:
		return false
	}
}

// Failed delivers the reason why the process must end.
func (l *Loop) Failed() <-chan error { return l.failed }

func (l *Loop) fail(reason string) { l.failWith(errors.New(reason)) }

func (l *Loop) failWith(err error) {
	select {
	case l.failed <- err:
	default:
	}
}

// Leave hands off the active role if this node has it. It returns when the node may end, or when ctx ends.
func (l *Loop) Leave(ctx context.Context) {
	if l.Alone() {
		return
	}
	l.post(l.member.Stop)
	select {
	case <-l.mayEnd:
	case <-ctx.Done():
	}
}

// Halt ends the loop at once, and waits for that.
func (l *Loop) Halt() {
	l.quitOnce.Do(func() { close(l.quit) })
	<-l.ended
}

// Halting returns a channel that Halt closes.
func (l *Loop) Halting() <-chan struct{} { return l.quit }

// Close is Halt, but also closes the links and the files.
func (l *Loop) Close() {
	l.Halt()
	l.mesh.Close()
	closed := make(chan struct{})
	go func() {
		l.writers.Wait()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(time.Second): // the disk hangs
	}
}
