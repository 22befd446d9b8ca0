package locktable

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/stile-lock/stile/protocol"
)

// TestRoleScripts runs the scripts of testdata/roles: a shard as its node becomes a
// standby and is promoted. Besides the directives of TestScripts there are:
//
//	follow                               the shard becomes a standby
//	promote [gap=1s]                     and serves again
//	apply granted k 7 [lease=30s] [nonce=n] [share=3|any] [age=1h]   a change of the active node
//	apply kept k 7 [lease=30s]
//	apply ended|undone k 7 [expired]
//	apply queued k n arrival=3 [wait=5s] [lease=1s] [share=3|any] [age=1h]
//	apply left|finished k n
//	apply finished-earlier k n [age=2s]
//	apply seen 7                         the highest token
//	merge …                              a row of another active node
//	end-merge
//	shared 5s                            all nodes have the changes made before 5s
//	freeze, thaw
//	serve                                processes the held requests
//	time-out A k                         an acquire that timed out before it was processed
//	end-sessions moved|stopping|no-active
//	since k                              how long the key has been held, and how long
//	                                     each waiter has waited
//	rows [since=5s]                      the rows of a snapshot: all, or those for a merge
//	install                              replaces the table by that of the lines below,
//	                                     each an "apply" without the word
//
// The changes that a call records come after its effects, behind "->".
func TestRoleScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/roles", func(t *testing.T, path string) {
		s := newRoleScript()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.run(t, d) })
	})
}

type roleScript struct {
	shard    *Shard
	now      Time
	sessions map[string]Session
	names    map[Session]string
	live     []Session
	places   map[uint64]Effect // grants, by token
	lastTag  uint64
	token    uint64
	noTokens bool
}

func newRoleScript() *roleScript {
	s := &roleScript{sessions: map[string]Session{}, names: map[Session]string{}, places: map[uint64]Effect{}, token: 100}
	s.shard = New(s.config())
	return s
}

func (s *roleScript) config() Config {
	return Config{
		DefaultLease: 30 * time.Second, MaxLease: time.Minute,
		ReattachGrace: time.Second, RememberFinished: 10 * time.Second, MaxFinished: 65536,
		MaxWaitersPerKey: 100, Record: true,
		NextToken: func() (uint64, bool) { s.token++; return s.token, !s.noTokens },
	}
}

func (s *roleScript) run(t *testing.T, d *datadriven.TestData) string {
	a := arguments{t, d, slices.Clone(d.CmdArgs)}
	if d.Input != "" && d.Cmd != "install" {
		d.Fatalf(t, "%s takes no lines of input", d.Cmd)
	}
	var out strings.Builder
	switch d.Cmd {
	case "acquire":
		q := s.acquire(&a)
		a.end()
		s.shard.Acquire(s.now, &q, Refusals{})
	case "serve":
		s.shard.Serve(s.now)
		a.end()
	case "freeze", "thaw":
		s.shard.Freeze(d.Cmd == "freeze")
		a.end()
	case "time-out":
		session, key := s.session(a.next()), a.next()
		a.end()
		s.lastTag++
		s.shard.Answer(s.now, &Acquire{Session: session, Tag: s.lastTag, Key: []byte(key)}, TimedOut, 0)
	case "release":
		key, token := a.next(), a.number(a.next())
		a.end()
		if !s.shard.Release(s.now, []byte(key), token) {
			out.WriteString("not held\n")
		}
	case "keep":
		key, token, lease := a.next(), a.number(a.next()), time.Duration(0)
		if v, ok := a.take("lease"); ok {
			lease = a.duration(v)
		}
		a.end()
		if _, ok := s.shard.Keep(s.now, Keeper{Session: 0}, []byte(key), token, lease); !ok {
			out.WriteString("not held\n")
		}
	case "cancel":
		key, nonce := a.next(), a.nonce(a.next())
		a.end()
		s.shard.Cancel(s.now, []byte(key), nonce)
	case "drop":
		session := s.session(a.next())
		a.end()
		s.shard.Drop(s.now, session)
		s.live = slices.DeleteFunc(s.live, func(x Session) bool { return x == session })
		delete(s.sessions, s.names[session])
	case "undo":
		session, token := s.session(a.next()), a.number(a.next())
		a.end()
		e, ok := s.places[token]
		if !ok {
			d.Fatalf(t, "nobody got token %d", token)
		}
		s.shard.Undo(s.now, session, e.Key, token, e.Place)
	case "refuse":
		session, key, code := s.session(a.next()), a.next(), a.code(a.next())
		a.end()
		s.lastTag++
		s.shard.Answer(s.now, &Acquire{Session: session, Tag: s.lastTag, Key: []byte(key)}, Refused, code)
	case "advance":
		by, most := a.duration(a.next()), math.MaxInt
		if v, ok := a.take("most"); ok {
			most = int(a.number(v))
		}
		a.end()
		s.now += Time(by)
		if s.shard.Advance(s.now, most) {
			out.WriteString("more is due\n")
		}
	case "late":
		s.now += Time(a.duration(a.next()))
		a.end()
	case "next":
		a.end()
		return instant(s.shard.Next()) + "\n"
	case "state":
		a.end()
		return stateOf(s.shard, s.names, s.live)
	case "follow":
		a.end()
		s.shard.Follow(s.now)
	case "promote":
		gap := time.Duration(0)
		if v, ok := a.take("gap"); ok {
			gap = a.duration(v)
		}
		a.end()
		s.shard.Promote(s.now, gap)
	case "apply":
		c := s.change(&a)
		a.end()
		s.shard.Apply(s.now, &c)
	case "merge":
		c := s.change(&a)
		a.end()
		if s.shard.Merge(s.now, &c) {
			out.WriteString("a lock is lost\n")
		}
	case "shared":
		until := a.duration(a.next())
		a.end()
		s.shard.Shared(s.now, Time(until))
	case "end-merge":
		a.end()
		s.shard.EndMerge(s.now)
	case "install":
		a.end()
		staged := New(s.config())
		staged.Follow(s.now)
		for _, line := range strings.Split(d.Input, "\n") {
			cmd, args, err := datadriven.ParseLine("apply " + line)
			if err != nil || cmd != "apply" {
				d.Fatalf(t, "%q: %v", line, err)
			}
			b := arguments{t, d, args}
			c := s.change(&b)
			b.end()
			staged.Apply(s.now, &c)
		}
		s.shard.Install(staged, s.now)
	case "end-sessions":
		kind, code := Moved, protocol.Code(0)
		if v := a.next(); v != "moved" {
			kind, code = Refused, a.code(v)
		}
		a.end()
		s.shard.EndSessions(s.now, kind, code)
	case "tokens":
		s.noTokens = a.next() == "none"
		a.end()
	case "since":
		h, first, ok := s.shard.Look([]byte(a.next()), math.MaxInt)
		a.end()
		if !ok {
			return "not held\n"
		}
		fmt.Fprintln(&out, time.Duration(s.now-h.Since))
		for _, q := range first {
			fmt.Fprintf(&out, "  waiting: %v\n", time.Duration(s.now-q.Since))
		}
		return out.String()
	case "rows":
		n := s.shard.Snapshot()
		if v, ok := a.take("since"); ok {
			n = s.shard.SnapshotForMerge(s.shard.standbySince, Time(a.duration(v)), false)
		}
		a.end()
		rows, more := n.Next(s.now, math.MaxInt, nil)
		if more {
			d.Fatalf(t, "more than everything")
		}
		for i := range rows {
			fmt.Fprintln(&out, showChange(&rows[i]))
		}
	default:
		d.Fatalf(t, "unknown directive %s", d.Cmd)
	}
	for _, e := range s.shard.Effects() {
		if e.Kind == Granted {
			e.Key = slices.Clone(e.Key)
			s.places[e.Token] = e
		}
		fmt.Fprintln(&out, showEffect(&e, s.names[e.Session], fmt.Sprintf("#%d", e.Tag)))
	}
	changes := s.shard.Changes()
	for i := range changes {
		fmt.Fprintln(&out, "->", showChange(&changes[i]))
	}
	s.shard.check()
	return out.String()
}

func (s *roleScript) session(name string) Session {
	if id, ok := s.sessions[name]; ok {
		return id
	}
	id := Session(len(s.names) + 1)
	s.sessions[name], s.names[id] = id, name
	s.live = append(s.live, id)
	return id
}

func (s *roleScript) acquire(a *arguments) Acquire {
	s.lastTag++
	q := Acquire{Session: s.session(a.next()), Tag: s.lastTag}
	q.Key = []byte(a.next())
	if v, ok := a.take("wait"); ok {
		if q.Wait = protocol.NoQueue; v != "-1" {
			q.Wait = a.duration(v)
		}
	}
	if v, ok := a.take("lease"); ok {
		q.Lease = a.duration(v)
	}
	if v, ok := a.take("nonce"); ok {
		q.Nonce = a.nonce(v)
	}
	q.Share = a.share()
	return q
}

var changeNames = map[string]ChangeKind{
	"granted": GrantMade, "kept": GrantKept, "ended": GrantEnded, "undone": GrantUndone,
	"queued": WaiterQueued, "left": WaiterLeft, "finished": RequestFinished, "finished-earlier": FinishedEarlier, "seen": TokenSeen,
}

func (s *roleScript) change(a *arguments) Change {
	name := a.next()
	kind, ok := changeNames[name]
	if !ok {
		a.d.Fatalf(a.t, "%q is not a change", name)
	}
	c := Change{Kind: kind, Lease: 30 * time.Second, Wait: Forever}
	if kind != TokenSeen {
		c.Key = []byte(a.next())
	}
	switch kind {
	case GrantMade, GrantKept, GrantEnded, GrantUndone, TokenSeen:
		c.Token = a.number(a.next())
	default:
		c.Nonce = a.nonce(a.next())
	}
	if v, ok := a.take("lease"); ok {
		c.Lease = a.duration(v)
		c.Asked = c.Lease
	}
	if v, ok := a.take("wait"); ok {
		c.Wait = a.duration(v)
	}
	if v, ok := a.take("nonce"); ok {
		c.Nonce = a.nonce(v)
	}
	c.Share = a.share()
	if v, ok := a.take("arrival"); ok {
		c.Arrival = a.number(v)
	}
	if v, ok := a.take("age"); ok {
		c.Age = a.duration(v)
	}
	_, c.Expired = a.take("expired")
	if kind == FinishedEarlier {
		c = Change{Kind: kind, Pair: encodeFingerprint(fingerprintOf(c.Key, &c.Nonce)), Age: c.Age, Expired: c.Expired}
	}
	return c
}

func showChange(c *Change) string {
	var b strings.Builder
	for name, kind := range changeNames {
		if kind == c.Kind {
			b.WriteString(name)
		}
	}
	if c.Key != nil {
		fmt.Fprintf(&b, " %s", c.Key)
	}
	if c.Token != 0 {
		fmt.Fprintf(&b, " %d", c.Token)
	}
	switch c.Kind {
	case GrantMade, GrantKept:
		fmt.Fprintf(&b, " lease=%v", c.Lease)
		if c.Age != 0 {
			fmt.Fprintf(&b, " age=%v", c.Age)
		}
	case WaiterQueued:
		fmt.Fprintf(&b, " arrival=%d", c.Arrival)
		if c.Wait != Forever {
			fmt.Fprintf(&b, " wait=%v", c.Wait)
		}
		if c.Asked != 0 {
			fmt.Fprintf(&b, " lease=%v", c.Asked)
		}
		if c.Age != 0 {
			fmt.Fprintf(&b, " age=%v", c.Age)
		}
	case FinishedEarlier:
		fmt.Fprintf(&b, " age=%v", c.Age)
	}
	if !c.Nonce.none() {
		fmt.Fprintf(&b, " nonce=%s", c.Nonce.Bytes())
	}
	switch c.Share {
	case 0:
	case protocol.AnyShare:
		b.WriteString(" share=any")
	default:
		fmt.Fprintf(&b, " share=%d", c.Share)
	}
	if c.Expired {
		b.WriteString(" expired")
	}
	return b.String()
}
