package clienthistory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/table"
	"github.com/stile-lock/stile/protocol"
)

// longSilence outlasts a client's patience with a silent connection (SPEC.md 13.3).
const longSilence = 4 * time.Second

// fault begins when a server reads a certain request, so that it hits that request for sure.
type fault struct {
	hits  func(protocol.Request) bool
	begin func(f *schedule, l *link, key []byte)
}

func is(op protocol.Op) func(protocol.Request) bool {
	return func(r protocol.Request) bool { return r.Op == op }
}

// isCap reports whether the request is a keep that would cap a longer one, and whose lock outlasts any fault.
func isCap(r protocol.Request) bool {
	return r.Op == protocol.OpKeep && r.Lease > longSilence && r.Lease < table.MaxLease
}

var (
	anAcquire = is(protocol.OpAcquire)
	aKeep     = is(protocol.OpKeep)
	aRelease  = is(protocol.OpRelease)
)

// faultsByKind has the faults for each verb of the feature file.
var faultsByKind = map[string][]fault{
	"delay": {
		{aKeep, (*schedule).slowDown}, {anAcquire, (*schedule).slowDown}, {anAcquire, (*schedule).slowDown},
		{aKeep, (*schedule).holdKey}, {anAcquire, (*schedule).holdKey},
		{aKeep, (*schedule).silence}, {anAcquire, (*schedule).silence}, {aRelease, (*schedule).silence},
	},
	"ignore": {{isCap, (*schedule).silenceForLong}},
	"reset": {
		{isCap, (*schedule).reset}, {aKeep, (*schedule).reset}, {anAcquire, (*schedule).reset}, {aRelease, (*schedule).reset},
		{aKeep, (*schedule).goDown},
	},
	"redirect": {
		{aKeep, (*schedule).redirect}, {anAcquire, (*schedule).redirect}, {aRelease, (*schedule).redirect},
		{isCap, (*schedule).failOver}, {isCap, (*schedule).failOver}, {anAcquire, (*schedule).failOver},
		{aKeep, (*schedule).refuseAll}, {aRelease, (*schedule).refuseKey},
	},
}

// faultsOf returns the faults for a list such as "delay, reset and redirect".
func faultsOf(kinds string) (faults []fault, err error) {
	for kind := range strings.SplitSeq(strings.ReplaceAll(kinds, " and ", ", "), ", ") {
		if faultsByKind[kind] == nil {
			return nil, fmt.Errorf("the servers can't %q: they can delay, ignore, reset and redirect", kind)
		}
		faults = append(faults, faultsByKind[kind]...)
	}
	return faults, nil
}

// schedule begins one fault after the other, whether or not the earlier ones have ended.
type schedule struct {
	*Servers
	random *rand.Rand
	// Each round has all chosen faults, in a random order.
	chosen, round []fault
	// pause counts down the ticks in which the client reaches a server. So a client that has waited out a silence does some work
	// before the next fault.
	pause    int
	lastTick time.Duration
}

// beginFaults makes the servers misbehave.
func (s *Servers) beginFaults(faults []fault, random *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = &schedule{Servers: s, random: random, chosen: faults, pause: 20}
}

// endFaults delivers all that is held up.
func (s *Servers) endFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = nil
	s.w.Note("", "the faults end")
}

// see begins the next fault if it is time. A fault that has waited in vain for its request takes any.
func (f *schedule) see(l *link, r protocol.Request) {
	isSilent := max(l.requestsWait.silentUntil, l.answersWait.silentUntil) > f.now
	if isSilent || r.Op == protocol.OpHello || r.Op == protocol.OpPing {
		return
	}
	if f.now >= f.lastTick+tick {
		f.lastTick = f.now
		f.pause--
	}
	if len(f.round) == 0 {
		f.shuffle()
	}
	next := f.round[0]
	isTime := f.pause <= 0 && next.hits(r) || f.pause < -50
	if !isTime {
		return
	}
	f.round = f.round[1:]
	f.pause = 5 + f.random.IntN(20)
	next.begin(f, l, r.Key)
}

func (f *schedule) shuffle() {
	f.round = slices.Clone(f.chosen)
	f.random.Shuffle(len(f.round), func(i, j int) { f.round[i], f.round[j] = f.round[j], f.round[i] })
}

// between returns a random length of time.
func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(random.Int64N(int64(most-least)))).Round(time.Millisecond)
}

func (f *schedule) toss() bool { return f.random.IntN(2) == 0 }

// direction picks the requests or the answers of a link.
func (f *schedule) direction(l *link) (*delay, string) {
	if f.toss() {
		return &l.requestsWait, "requests"
	}
	return &l.answersWait, "answers"
}

func (f *schedule) silenceForLong(l *link, _ []byte) { f.silenceFor(l, longSilence) }

func (f *schedule) silence(l *link, _ []byte) {
	f.silenceFor(l, between(f.random, 300*time.Millisecond, 2*time.Second))
}

func (f *schedule) silenceFor(l *link, length time.Duration) {
	direction, lines := f.direction(l)
	direction.silentUntil = f.now + length
	l.deliversLate = f.toss()
	if f.random.IntN(3) == 0 {
		l.resetAt = direction.silentUntil
	}
	f.w.Note(l.conn.Name, "passes no further %s for %v", lines, length)
}

// reset loses the request, or only its answer. The request may take effect long after the client has sent it again.
func (f *schedule) reset(l *link, _ []byte) {
	l.resetAt = f.now
	l.deliversLate = f.toss()
	if f.toss() {
		l.requestsWait.silentUntil = f.now + between(f.random, 0, time.Second)
	}
}

func (f *schedule) slowDown(l *link, _ []byte) {
	direction, lines := f.direction(l)
	direction.latency = between(f.random, 100*time.Millisecond, 800*time.Millisecond)
	direction.slowUntil = f.now + time.Second
	f.w.Note(l.conn.Name, "delays %s by %v, for 1s", lines, direction.latency)
}

// refuse makes a server refuse all requests and waiters for a while.
func (f *schedule) refuse(v *server, movedTo string, until time.Duration) {
	v.movedTo = movedTo
	v.refusesUntil = until
	for _, l := range f.linksTo(v) {
		f.table.RefuseWaiters(l.number, movedTo)
	}
	f.collectAnswers()
}

// redirect names any other server, which may be down or redirect too.
func (f *schedule) redirect(l *link, _ []byte) {
	others := slices.DeleteFunc(slices.Clone(f.all), func(v *server) bool { return v == l.server })
	other := others[f.random.IntN(len(others))]
	f.refuse(l.server, other.Addr, f.now+between(f.random, 100*time.Millisecond, time.Second))
}

func (f *schedule) refuseAll(*link, []byte) {
	until := f.now + between(f.random, 100*time.Millisecond, 500*time.Millisecond)
	for _, v := range f.all {
		f.refuse(v, "", until)
	}
}

// failOver loses a request, and refuses its next copies.
func (f *schedule) failOver(l *link, key []byte) {
	f.reset(l, key)
	f.key(key).refusedUntil = f.now + between(f.random, 300*time.Millisecond, time.Second)
}

func (f *schedule) goDown(l *link, _ []byte) {
	l.deliversLate = f.toss()
	l.server.downUntil = f.now + between(f.random, 100*time.Millisecond, 500*time.Millisecond)
	l.server.Down()
}

// holdKey lets requests for other keys overtake those for this one, as long as a node may hold a request (SPEC.md 12.3).
func (f *schedule) holdKey(_ *link, key []byte) {
	f.key(key).heldUntil = f.now + between(f.random, 300*time.Millisecond, 2*time.Second)
}

// refuseKey is an outage that other keys happen to miss. It may outlast the 5 s of a release (SPEC.md 13.12).
func (f *schedule) refuseKey(_ *link, key []byte) {
	f.key(key).refusedUntil = f.now + between(f.random, time.Second, 7*time.Second)
}
