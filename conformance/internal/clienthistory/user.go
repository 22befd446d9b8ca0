package clienthistory

import (
	"math/rand/v2"
	"time"

	"github.com/stile-lock/stile/conformance/testee"
)

// user is one caller of the client. It accepts any error, because the faults can cause each of them.
type user struct {
	*Workload
	number int
	random *rand.Rand
	rounds int
	key    string         // of this round
	begun  []*testee.Call // in this round
}

// repeat lets a round end only when all its calls have ended.
func (u *user) repeat(round func(*user)) {
	for u.think() {
		u.rounds++
		round(u)
		u.awaitBegun()
	}
}

func (u *user) awaitBegun() {
	for _, c := range u.begun {
		u.reply(c)
	}
	u.begun = nil
}

// pause reports whether the faults still go on afterwards.
func (u *user) pause(length time.Duration) bool {
	select {
	case <-time.After(length):
		return !isClosed(u.faultsEnded)
	case <-u.faultsEnded:
		return false
	}
}

func (u *user) think() bool {
	return u.pause(between(u.random, 20*time.Millisecond, 400*time.Millisecond))
}

func (u *user) oneIn(n int) bool { return u.random.IntN(n) == 0 }

func oneOf[T any](u *user, choices ...T) T { return choices[u.random.IntN(len(choices))] }

// send returns nil if the workload is over.
func (u *user) send(r testee.Request) *testee.Call {
	if isClosed(u.abandoned) {
		return nil
	}
	c, err := u.session.Send(r)
	if err != nil {
		u.w.Fault(u.sessionError(err))
		return nil
	}
	return c
}

// begin is send for a call that must end.
func (u *user) begin(r testee.Request) *testee.Call {
	c := u.send(r)
	if c == nil {
		return nil
	}
	u.begun = append(u.begun, c)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.calls = append(u.calls, call{c, u.key})
	return c
}

// reply waits for the reply. It is empty if the workload is over.
func (u *user) reply(c *testee.Call) (r testee.Reply) {
	if c == nil {
		return r
	}
	select {
	case <-c.Done():
		r, _ = c.Reply()
	case <-u.abandoned:
	}
	return r
}

// endsSoon waits a little for a reply.
func (u *user) endsSoon(c *testee.Call) bool {
	if c == nil {
		return true
	}
	select {
	case <-c.Done():
	case <-u.abandoned:
	case <-time.After(between(u.random, 100*time.Millisecond, 600*time.Millisecond)):
		u.delayedKey.Store(u.key)
		return false
	}
	return true
}

func (u *user) do(r testee.Request) testee.Reply { return u.reply(u.begin(r)) }

// giveUp doesn't wait for the reply, because the profile safe doesn't need the command cancel (TESTEE.md).
func (u *user) giveUp(c *testee.Call) {
	if !isClosed(c.Done()) {
		u.send(testee.Request{Do: "cancel", Call: c.Request.ID})
	}
}

// acquire returns the reply, whose ID names the lock. Now and then the user gives up.
func (u *user) acquire(r testee.Request) testee.Reply {
	c := u.begin(r)
	if !u.endsSoon(c) && u.oneIn(4) {
		u.giveUp(c)
	}
	reply := u.reply(c)
	if reply.OK {
		u.grants.Add(1)
	}
	return reply
}

// ask makes the client tell its count.
func (u *user) ask(lock int) {
	u.do(testee.Request{Do: "lock", Lock: lock})
}

// isLost reports whether the client has told of the loss. As a real user does, this one goes by nothing else.
func (u *user) isLost(lock int) bool {
	_, lost, _ := u.session.Lost(lock)
	return lost
}

// keep asks for the count while the call is under way, and afterwards. Now and then the user gives the call up, or leaves it running.
func (u *user) keep(lock int, lease time.Duration) {
	c := u.begin(testee.Request{Do: "keep", Lock: lock, LeaseMS: testee.Milliseconds(lease)})
	givesUp := u.oneIn(4)
	leaves := u.oneIn(8)
	for !u.endsSoon(c) && !leaves {
		u.ask(lock)
		if givesUp {
			u.giveUp(c)
		}
	}
	u.ask(lock)
}

// work holds a lock for a while, or until it is lost, and does something now and then.
func (u *user) work(lock int, length time.Duration, step func()) {
	end := u.w.Now() + length
	for u.w.Now() < end && u.think() && !u.isLost(lock) {
		step()
	}
}

// release tries again if the testee can't release a lock while another call has its handle.
func (u *user) release(lock int) {
	release := testee.Request{Do: "release", Lock: lock}
	reply := u.do(release)
	if reply.Failed != "" {
		u.awaitBegun()
		u.do(release)
	}
}
