package callers

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// Library uses a client library through its testee (conformance/TESTEE.md).
type Library struct {
	*Target
	name    string
	session *testee.Session
	died    sync.Once
}

// NoTranscript drops the lines of a session: the record has what matters of them.
type NoTranscript struct{}

func (NoTranscript) Sent(_, _ string)           {}
func (NoTranscript) Received(_, _ string)       {}
func (NoTranscript) Note(_, _ string, _ ...any) {}

// OpenLibrary starts a testee, and has it connect with fast release.
func OpenLibrary(ctx context.Context, t *Target, name, command string) (*Library, error) {
	session, err := testee.Open(ctx, testee.Command(command), NoTranscript{})
	if err != nil {
		return nil, fmt.Errorf("the testee %s: %w", name, err)
	}
	l := &Library{Target: t, name: name, session: session}
	dial := testee.Request{Do: "dial", Addrs: t.addrs(), Secret: Secret(name), FastRelease: true}
	if t.Balancer != "" {
		dial.Addrs, dial.OnlyListed = []string{t.Balancer}, true
	}
	r := l.call(ctx, dial)
	if !r.OK {
		l.Close()
		return nil, fmt.Errorf("the testee %s can't dial: %+v", name, r.Reply)
	}
	return l, nil
}

// Close kills the testee, so that it releases nothing that the record counts as held.
func (l *Library) Close() { l.session.Crash() }

// Workers returns the caller's activities. A watch has a worker of its own, so that one is open in each fault.
func (l *Library) Workers() []Worker {
	return []Worker{
		{Caller: l.name, Pause: 60 * time.Millisecond, Activities: []Activity{
			{"lock", l.lock}, {"several keys", l.severalKeys}, {"block", l.block},
			{"once", l.once}, {"holder", l.holder}, {"try after a block", l.tryAfterBlock},
			{"release by token", l.releaseByToken},
		}},
		{Caller: l.name, Pause: 60 * time.Millisecond, Activities: []Activity{{"watch", l.watch}}},
	}
}

// reply is a testee's reply, with the times around it. It is empty if there was none.
type reply struct {
	testee.Reply
	sent, done time.Time
}

// leaseEnd is the earliest time at which the client's own count of the lease ends.
func (r reply) leaseEnd() time.Time {
	if r.ExpiresInMS == nil {
		return r.sent
	}
	return r.sent.Add(time.Duration(*r.ExpiresInMS * float64(time.Millisecond)))
}

// faultErrors are the errors that a fault can cause.
var faultErrors = []string{"timeout", "not_held", "no_connection", "no_active", "undelivered"}

func (l *Library) call(ctx context.Context, request testee.Request) (r reply) {
	if ctx.Err() != nil {
		return r
	}
	r.sent = time.Now()
	call, err := l.session.Send(request)
	if err == nil {
		select {
		case <-call.Done():
			r.Reply, r.done = call.Reply()
		case <-l.session.Ended():
			err = l.session.Err()
		case <-ctx.Done():
			return r
		}
	}
	// A watch goes on through outages of any length (SPEC.md 13.20).
	expected := r.OK || slices.Contains(faultErrors, r.Error) && request.Do != "watch"
	switch {
	case err != nil:
		l.died.Do(func() { l.Record.Report(judge.OddAnswer, l.name, r.sent, "the testee %s: %v", l.name, err) })
	case !expected:
		l.reportOdd(l.name, r.sent, "%s's %s ended with %s %s: %s", l.name, request.Do, r.Error, r.Code, r.Text+r.Failed+r.Unsupported)
	}
	return r
}

// acquire sends the command acquire or enter.
func (l *Library) acquire(ctx context.Context, do string, g *judge.Grant, lease time.Duration) reply {
	request := testee.Request{
		Do: do, Key: &g.Key, Value: hex.EncodeToString([]byte(g.Value)),
		WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(lease),
	}
	if g.Permits > 0 {
		request.Share = &g.Permits
	}
	r := l.call(ctx, request)
	l.granted(g, r)
	return r
}

func (l *Library) granted(g *judge.Grant, r reply) {
	if r.OK {
		g.Token, _ = strconv.ParseUint(r.Token, 10, 64)
		g.Got = r.done
		g.LeaseEnd = r.leaseEnd()
		l.Record.AddGrant(g)
	}
}

func (l *Library) release(ctx context.Context, g *judge.Grant, id int) bool {
	return l.sendRelease(ctx, g, testee.Request{Do: "release", Lock: id})
}

func (l *Library) sendRelease(ctx context.Context, g *judge.Grant, request testee.Request) bool {
	g.ReleaseSent = time.Now()
	r := l.call(ctx, request)
	switch {
	case r.OK:
		g.Released = r.done
	case r.Error == "not_held" && (request.Token == "" || r.Outcome == "no"):
		// Without the lock's count, a client can't tell the echo of its own copy from a refusal (SPEC.md 13.12).
		g.Refused = r.done
	}
	return r.OK
}

// releaseByToken releases a lock that the client still holds, or one that it has detached.
func (l *Library) releaseByToken(ctx context.Context, random *rand.Rand) bool {
	g := l.newGrant(l.name, random)
	acquired := l.acquire(ctx, "acquire", g, lease)
	if !acquired.OK {
		return false
	}
	work(random)
	isDetached := random.IntN(2) == 0
	if isDetached {
		l.call(ctx, testee.Request{Do: "detach", Lock: acquired.ID})
	}
	isReleased := l.sendRelease(ctx, g, testee.Request{Do: "release_token", Key: &g.Key, Token: acquired.Token})
	r := l.call(ctx, testee.Request{Do: "lock", Lock: acquired.ID})
	if r.OK && *r.Held {
		l.Record.Report(judge.OddAnswer, l.name, r.sent, "%s still holds %v after the release by key and token", l.name, g)
	}
	return isReleased
}

func (l *Library) lock(ctx context.Context, random *rand.Rand) bool {
	g := l.newGrant(l.name, random)
	acquired := l.acquire(ctx, "acquire", g, lease)
	if !acquired.OK {
		return false
	}
	// This reply comes without a wait, so it tells the client's count more exactly.
	r := l.call(ctx, testee.Request{Do: "lock", Lock: acquired.ID})
	if r.OK && *r.Held {
		g.LeaseEnd = r.leaseEnd()
	}
	work(random)
	r = l.call(ctx, testee.Request{Do: "keep", Lock: acquired.ID, LeaseMS: testee.Milliseconds(lease)})
	switch {
	case r.OK:
		g.Renewed = r.done
		g.LeaseEnd = r.leaseEnd()
	case r.Error == "not_held":
		g.Refused = r.done
		return false
	}
	return l.release(ctx, g, acquired.ID)
}

// severalKeys is judged without tokens, which the contract doesn't tell.
func (l *Library) severalKeys(ctx context.Context, random *rand.Rand) bool {
	keys := twoKeys(random)
	r := l.call(ctx, testee.Request{Do: "acquire_all", Keys: keys, WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(lease)})
	if !r.OK {
		return false
	}
	work(random)
	for _, key := range keys {
		l.Record.AddGrant(&judge.Grant{Caller: l.name, Key: key, Asked: r.sent, Got: r.done, LeaseEnd: r.sent.Add(lease), ReleaseSent: time.Now()})
	}
	return l.call(ctx, testee.Request{Do: "release", Lock: r.ID}).OK
}

// block ends with a fast release, whose success confirms nothing (SPEC.md 13.24).
func (l *Library) block(ctx context.Context, random *rand.Rand) bool {
	g := l.newGrant(l.name, random)
	r := l.acquire(ctx, "enter", g, lease)
	if !r.OK {
		return false
	}
	work(random)
	g.ReleaseSent = time.Now()
	return l.call(ctx, testee.Request{Do: "leave", Lock: r.ID}).OK
}

// tryLimit is when a try ends by the client's own clock (SPEC.md 13.7), less a margin for its timer.
// An earlier timeout is the server's answer that the key is held.
const tryLimit = 150 * time.Millisecond

// tryAfterBlock tries a key straight after its fast release. No other caller knows the key.
func (l *Library) tryAfterBlock(ctx context.Context, random *rand.Rand) bool {
	g := &judge.Grant{Caller: l.name, Key: l.unique("new/"), Asked: time.Now()}
	r := l.acquire(ctx, "enter", g, onceLease)
	if !r.OK {
		return false
	}
	work(random)
	g.ReleaseSent = time.Now()
	r = l.call(ctx, testee.Request{Do: "leave", Lock: r.ID, Again: true})
	if r.Error == "timeout" && r.done.Sub(r.sent) < tryLimit {
		l.Record.Report(judge.OwnLockInTheWay, l.name, g.Asked, "after %v: %s", g, r.Text)
	}
	again := &judge.Grant{Caller: l.name, Key: g.Key, Asked: r.sent}
	l.granted(again, r)
	return r.OK && l.release(ctx, again, r.ID)
}

func (l *Library) once(ctx context.Context, _ *rand.Rand) bool {
	o := judge.Once{Caller: l.name, Key: l.onceKey(), Period: oncePeriod, Lease: onceLease, Asked: time.Now(), Result: judge.Failed}
	r := l.call(ctx, testee.Request{
		Do: "once", Key: &o.Key, PeriodMS: o.Period.Milliseconds(), WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(o.Lease),
	})
	o.Done = time.Now()
	if r.OK {
		o.Result = r.Result
	}
	l.Record.AddOnce(o)
	return r.OK
}

func (l *Library) holder(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, []string{*l.canary.Load(), pick(random, lockKeys), permitsKey})
	r := l.call(ctx, testee.Request{Do: "holder", Key: &key})
	if r.OK {
		l.note(key, r, r.Reply)
	}
	return r.OK
}

func (l *Library) watch(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, lockKeys)
	r := l.call(ctx, testee.Request{Do: "watch", Key: &key, Count: 4})
	if !r.OK {
		return false
	}
	for _, holder := range *r.Seen {
		l.note(key, r, holder)
	}
	return true
}

// note records a holder that a call has told. A malformed token or value shows as a wrong one.
func (l *Library) note(key string, call reply, holder testee.Reply) {
	token, _ := strconv.ParseUint(holder.Token, 10, 64)
	value, _ := hex.DecodeString(holder.Value)
	l.Record.AddLook(judge.Look{Caller: l.name, Key: key, Token: token, Value: string(value), Sent: call.sent, Done: call.done})
}
