package clienthistory

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/table"
	"github.com/stile-lock/stile/conformance/testee"
)

// The waits of TESTEE.md.
const (
	noQueue = -time.Millisecond
	noLimit = time.Duration(0)
)

// sharedKeys only get short leases, so a grant that was never delivered doesn't hold up a wait without a limit for long.
var sharedKeys = []string{"door", "gate", "hatch", "lid"}

// roles returns what each user does in one round.
func (l *Workload) roles() []func(*user) {
	var roles []func(*user)
	add := func(count int, role func(*user)) {
		roles = append(roles, slices.Repeat([]func(*user){role}, count)...)
	}
	add(16, (*user).own)
	add(6, (*user).visit)
	add(8, (*user).contend)
	add(6, (*user).overlapCalls)
	if l.lists("share") {
		add(4, (*user).takePermit)
	}
	if l.lists("value") {
		add(4, (*user).takeSeveral)
		add(4, (*user).passOn)
	}
	return roles
}

// shortLease is renewed several times within suite.Quiet, and ends in many a fault.
func (u *user) shortLease() time.Duration {
	return between(u.random, 400*time.Millisecond, 2*time.Second)
}

// longLease outlasts each fault.
func (u *user) longLease() time.Duration {
	return oneOf(u, 8*time.Second, 15*time.Second, 30*time.Second, 60*time.Second)
}

func (u *user) limitedWait() time.Duration {
	return oneOf(u, noQueue, 300*time.Millisecond, time.Second, 2*time.Second)
}

func (u *user) mayRenew() bool {
	return u.oneIn(2) && (u.lists("renew") || u.lists("forget"))
}

func (u *user) freshKey() string { return fmt.Sprintf("room%d-%d", u.number, u.rounds) }

// acquireOf makes a key that of the round, and returns the request for it.
func (u *user) acquireOf(key string, wait, lease time.Duration) testee.Request {
	u.key = key
	return testee.Request{Do: "acquire", Key: &key, WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(lease)}
}

// own has a key to itself, and keeps it with other leases. After each, it asks for more than the servers grant, which shows
// whether the client has remembered an unanswered keep.
func (u *user) own() {
	lock := u.acquire(u.acquireOf(u.freshKey(), time.Second, oneOf(u, u.longLease(), 2*table.MaxLease)))
	if !lock.OK {
		return
	}
	u.work(lock.ID, between(u.random, 0, 8*time.Second), func() {
		u.ownedKey.Store(u.key)
		u.keep(lock.ID, u.longLease())
		u.think()
		u.keep(lock.ID, 2*table.MaxLease)
	})
	u.release(lock.ID)
}

// visit wants a key that another user is busy with.
func (u *user) visit() {
	key, isKnown := oneOf(u, &u.ownedKey, &u.delayedKey).Load().(string)
	if isKnown {
		u.hold(u.acquireOf(key, oneOf(u, noQueue, u.limitedWait()), u.shortLease()))
	}
}

// contend waits for a shared key. Half of the time it takes a free one, so that more short leases meet the faults.
func (u *user) contend() {
	if u.oneIn(2) {
		u.hold(u.acquireOf(u.freshKey(), u.limitedWait(), u.shortLease()))
		return
	}
	u.hold(u.acquireOf(oneOf(u, sharedKeys...), oneOf(u, noLimit, u.limitedWait(), u.limitedWait()), u.shortLease()))
}

// overlapCalls stands for two users who want a free key at almost the same time, so that the client must tell their answers apart.
func (u *user) overlapCalls() {
	key := u.freshKey()
	first := u.begin(u.acquireOf(key, oneOf(u, noQueue, 300*time.Millisecond), u.shortLease()))
	u.pause(between(u.random, 0, 300*time.Millisecond))
	second := u.begin(u.acquireOf(key, u.limitedWait(), u.shortLease()))
	for _, c := range []*testee.Call{first, second} {
		lock := u.reply(c)
		if lock.OK {
			u.ask(lock.ID)
			u.begin(testee.Request{Do: "release", Lock: lock.ID})
		}
	}
}

// takePermit is a writer, a reader, or one of two or three.
func (u *user) takePermit() {
	r := u.acquireOf("pool", oneOf(u, noLimit, u.limitedWait()), u.shortLease())
	r.Share = oneOf(u, nil, new(0), new(2), new(3))
	u.hold(r)
}

// hold has a lock with short leases. Now and then the user works on until it is told of the loss, or for long after the lease.
func (u *user) hold(acquire testee.Request) {
	acquire.Renew = u.mayRenew()
	lock := u.acquire(acquire)
	if !lock.OK {
		return
	}
	if u.oneIn(6) {
		u.work(lock.ID, 4*time.Second, func() { u.ask(lock.ID) })
	}
	u.work(lock.ID, between(u.random, 0, 600*time.Millisecond), func() { u.keep(lock.ID, u.shortLease()) })
	u.release(lock.ID)
	u.ask(lock.ID)
}

// takeSeveral has its first key while it waits for shared ones.
func (u *user) takeSeveral() {
	u.key = fmt.Sprintf("attic%d", u.number)
	keys := []string{oneOf(u, sharedKeys...), u.key, oneOf(u, u.key, oneOf(u, sharedKeys...))}
	wait := oneOf(u, u.limitedWait(), 5*time.Second)
	lease := between(u.random, 400*time.Millisecond, time.Second)
	locks := u.acquire(testee.Request{Do: "acquire_all", Keys: keys, WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(lease)})
	if locks.OK {
		u.think()
		u.release(locks.ID)
	}
}

// passOn detaches a lock, and resumes it a few times. All its holders ask for the same lease (SPEC.md 13.22).
func (u *user) passOn() {
	lease := 2400 * time.Millisecond
	acquire := u.acquireOf(u.freshKey(), time.Second, lease)
	acquire.Renew = u.mayRenew()
	lock := u.acquire(acquire)
	resume := testee.Request{Do: "resume", Key: acquire.Key, Token: lock.Token, LeaseMS: acquire.LeaseMS}
	locks := appendLock(nil, lock)
	for len(locks) > 0 {
		u.work(locks[0], between(u.random, 0, time.Second), func() { u.keepAll(locks, lease) })
		isDetached := len(locks) == 1 && !u.oneIn(4) && u.detach(locks[0])
		if !isDetached {
			break
		}
		locks = u.resume(resume)
	}
	for _, lock := range locks {
		u.release(lock)
	}
}

func (u *user) keepAll(locks []int, lease time.Duration) {
	for _, lock := range locks {
		u.keep(lock, lease)
	}
}

// detach may release the handle afterwards, as a deferred call does. The client must send nothing then.
func (u *user) detach(lock int) bool {
	if isClosed(u.faultsEnded) {
		return false
	}
	reply := u.do(testee.Request{Do: "detach", Lock: lock})
	if reply.OK && u.oneIn(2) {
		u.begin(testee.Request{Do: "release", Lock: lock})
	}
	return reply.OK
}

// resume returns the locks that it got. Now and then it resumes twice, as if a job queue had delivered the token twice.
func (u *user) resume(r testee.Request) []int {
	first := u.begin(r)
	var second *testee.Call
	if u.oneIn(3) {
		u.pause(oneOf(u, 0, 200*time.Millisecond))
		second = u.begin(r)
	}
	locks := appendLock(nil, u.reply(first))
	return appendLock(locks, u.reply(second))
}

func appendLock(locks []int, r testee.Reply) []int {
	if !r.OK {
		return locks
	}
	return append(locks, r.ID)
}
