// Package clienthistory runs a seeded workload on a testee, while scripted servers delay, ignore, reset and redirect its
// requests. Package overlap judges the transcript.
//
// The seed decides what each user does, and the order of the faults. Which request a fault hits depends on timing.
package clienthistory

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/conformance/internal/overlap"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// patience is how long all calls may take to end after the faults. It allows for a reconnect, for the leases of grants
// that were never delivered, and for the 10 s of SPEC.md 13.7.
const patience = 20 * time.Second

// Workload is the users of one client.
type Workload struct {
	w       *suite.World
	session *testee.Session
	// sessionError is the step's error for a testee that has ended, or has broken its contract.
	sessionError func(error) error
	// faultsEnded asks the users to finish, and abandoned makes them stop waiting.
	faultsEnded, abandoned chan struct{}
	grants                 atomic.Int64

	// Visitors want the key that an owner has kept last, or the key of the latest call that took long.
	ownedKey, delayedKey atomic.Value

	mu    sync.Mutex
	calls []call
}

// call is a command with the key that it concerns.
type call struct {
	*testee.Call
	key string
}

// Run lets the users work for so long, during faults of some kinds. It then ends the faults, and waits until the users have
// released all they have.
func Run(servers *Servers, session *testee.Session, sessionError func(error) error, kinds string, length time.Duration) (*Workload, error) {
	faults, err := faultsOf(kinds)
	if err != nil {
		return nil, err
	}
	l := &Workload{
		w: servers.w, session: session, sessionError: sessionError,
		faultsEnded: make(chan struct{}), abandoned: make(chan struct{}),
	}
	var users sync.WaitGroup
	for i, work := range l.roles() {
		u := &user{Workload: l, number: i, random: l.random(i)}
		users.Go(func() { u.repeat(work) })
	}
	finished := make(chan struct{})
	go func() {
		users.Wait()
		close(finished)
	}()
	servers.beginFaults(faults, l.random(-1))
	err = l.await(nil, length)
	servers.endFaults()
	close(l.faultsEnded)
	if err == nil {
		err = l.await(finished, patience)
	}
	close(l.abandoned)
	<-finished
	return l, err
}

// random returns a source that depends on the seed, the scenario and the number.
func (l *Workload) random(number int) *rand.Rand {
	stream := fnv.New64()
	_, _ = fmt.Fprint(stream, l.w.Scenario.ID, number)
	return rand.New(rand.NewPCG(uint64(l.w.Seed), stream.Sum64()))
}

func (l *Workload) await(done <-chan struct{}, limit time.Duration) error {
	select {
	case <-done:
	case <-time.After(limit):
	case <-l.session.Ended():
		return l.sessionError(l.session.Err())
	case <-l.w.Context().Done():
		return l.w.Stopped()
	}
	return nil
}

func (l *Workload) lists(profile string) bool {
	return slices.Contains(l.session.Hello.Profiles, profile)
}

func (l *Workload) withSeed(seen string) string { return fmt.Sprintf("%s (--seed %d)", seen, l.w.Seed) }

// HadOneHolder checks the transcript for ways to two holders.
func (l *Workload) HadOneHolder() error {
	events := l.w.Transcript()
	switch f := overlap.OfClient(events); {
	case f != nil && f.IsProven:
		return l.w.Unsafe(f.Expected, l.withSeed(f.Seen)+f.Proof(events))
	case f != nil:
		return l.w.Fail(f.Expected, l.withSeed(f.Seen)+f.Proof(events))
	}
	return l.w.Expect(l.grants.Load() > 0, "the users to get some locks", l.withSeed("they got none"))
}

// CallsHaveEnded checks that each command has its reply.
func (l *Workload) CallsHaveEnded() error {
	i := slices.IndexFunc(l.calls, func(c call) bool { return !isClosed(c.Done()) })
	if i < 0 {
		return nil
	}
	hung := l.calls[i]
	seen := l.withSeed(l.session.Hung(hung.Call, patience))
	return l.w.Fail("every call to end when the faults have ended", seen+overlap.About(hung.key, l.w.Transcript()))
}

// RenewsNothing listens for keeps, after those have arrived that were on their way.
func (l *Workload) RenewsNothing() error {
	from := l.w.Now() + suite.AtOnce
	err := l.w.SleepUntil(from + suite.Quiet)
	if err != nil {
		return err
	}
	events := l.w.Transcript()
	i := slices.IndexFunc(events, func(e report.Event) bool {
		return e.At > from && e.Kind == report.Received && strings.HasPrefix(e.Text, "K ")
	})
	if i < 0 {
		return nil
	}
	key := strings.Fields(events[i].Text)[1]
	return l.w.Fail("no keep once the users have released all their locks", l.withSeed(events[i].Text)+overlap.About(key, events[:i+1]))
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
