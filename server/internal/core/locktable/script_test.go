package locktable

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/stile-lock/stile/protocol"
)

// TestScripts runs the scripts of testdata/scripts on a Shard and on the model together.
// After an intended change of behaviour, review the difference after:
//
//	go test -run Scripts -rewrite
//
// In the directives, A and B are sessions, k is a key and 7 a token:
//
//	config max-waiters=2 …          other limits; must come first
//	acquire A k [wait=5s] [lease=1s] [nonce=n] [share=3|any] [no-room]
//	refuse A k bad-request          a malformed acquire
//	release k 7
//	break k 7                       as an operator does
//	keep k 7 lease=10s
//	cancel k n
//	drop A                          the connection drops
//	undo A k 7                      A did not read this grant before it dropped
//	advance 3s [most=1]             time passes, then Advance is called
//	late 3s                         time passes, but Advance is not called;
//	                                with -3s the clock seems to go back
//	end-waiters stopping
//	tokens none|some
//	next                            when Advance is due
//	state                           the whole state of the shard
//
// Times count from the start of the script. Replies have the number of their acquire.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		var s *script
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "config" {
				if s != nil {
					d.Fatalf(t, "config must come first")
				}
				s = newScript(t, d)
				return ""
			}
			if s == nil {
				s = newScript(t, nil)
			}
			return s.run(t, d)
		})
	})
}

type script struct {
	*rig
	sessions map[string]Session
	names    map[Session]string
	grants   map[uint64]granted // by token
	out      strings.Builder
}

func newScript(t *testing.T, d *datadriven.TestData) *script {
	cfg := Config{
		DefaultLease: 30 * time.Second, MaxLease: time.Minute,
		ReattachGrace: time.Second, RememberFinished: 10 * time.Second, MaxFinished: 65536,
		MaxWaitersPerKey: 100,
	}
	mask, start := uint64(math.MaxUint64), time.Duration(0)
	if d != nil {
		a := arguments{t, d, d.CmdArgs}
		for name, p := range map[string]*time.Duration{
			"default-lease": &cfg.DefaultLease, "max-lease": &cfg.MaxLease,
			"grace": &cfg.ReattachGrace, "remember-finished": &cfg.RememberFinished,
		} {
			if v, ok := a.take(name); ok {
				*p = a.duration(v)
			}
		}
		for name, p := range map[string]*int{"max-finished": &cfg.MaxFinished, "max-waiters": &cfg.MaxWaitersPerKey} {
			if v, ok := a.take(name); ok {
				*p = int(a.number(v))
			}
		}
		if v, ok := a.take("hash-mask"); ok {
			mask = a.number(v)
		}
		if v, ok := a.take("start-before-0"); ok {
			start = -a.duration(v)
		}
		a.end()
	}
	s := &script{
		rig:      newRig(t, cfg, mask),
		sessions: map[string]Session{},
		names:    map[Session]string{},
		grants:   map[uint64]granted{},
	}
	s.now = Time(start)
	s.onEffect = func(e *Effect) {
		fmt.Fprintln(&s.out, showEffect(e, s.names[e.Session], fmt.Sprintf("#%d", e.Tag)))
	}
	return s
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	s.t, s.observer.t = t, t
	s.out.Reset()
	a := arguments{t, d, slices.Clone(d.CmdArgs)}
	if d.Input != "" {
		d.Fatalf(t, "%s takes no lines of input", d.Cmd)
	}
	result := ""
	switch d.Cmd {
	case "acquire":
		q := Acquire{Session: s.session(a.next())}
		key := a.next()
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
		_, noRoom := a.take("no-room")
		a.end()
		s.acquire(q, key, !noRoom)
	case "refuse":
		session, key := s.session(a.next()), a.next()
		code := a.code(a.next())
		a.end()
		s.refuse(session, key, code)
	case "release":
		key, token := a.next(), a.number(a.next())
		a.end()
		result = "not held\n"
		if s.release(key, token) {
			result = "released\n"
		}
	case "break":
		key, token := a.next(), a.number(a.next())
		a.end()
		switch holder, next := s.breakKey(key, token); {
		case holder == 0:
			result = "not held\n"
		case holder != token:
			result = fmt.Sprintf("held under token %d\n", holder)
		case next == 0:
			result = "broken\n"
		default:
			result = fmt.Sprintf("broken, token %d has the key\n", next)
		}
	case "keep":
		key, token := a.next(), a.number(a.next())
		lease := time.Duration(0)
		if v, ok := a.take("lease"); ok {
			lease = a.duration(v)
		}
		by := s.grants[token].session
		if v, ok := a.take("by"); ok {
			by = s.session(v)
		}
		a.end()
		result = "not held\n"
		if lease, ok := s.keep(by, key, token, lease); ok {
			result = fmt.Sprintf("kept, lease %v\n", lease)
		}
	case "cancel":
		key, nonce := a.next(), a.nonce(a.next())
		a.end()
		s.cancel(key, nonce)
	case "drop":
		session := s.session(a.next())
		a.end()
		s.drop(session, 0)
		delete(s.sessions, s.names[session]) // the script may use the name again
	case "undo":
		name, key, token := a.next(), a.next(), a.number(a.next())
		a.end()
		u, ok := s.grants[token]
		if !ok || u.key != key || s.names[u.session] != name {
			d.Fatalf(t, "%s did not get token %d for %s", name, token, key)
		}
		s.undo(u)
	case "advance":
		by, most := a.duration(a.next()), math.MaxInt
		if v, ok := a.take("most"); ok {
			most = int(a.number(v))
		}
		a.end()
		s.now += Time(by)
		if s.advance(most) {
			result = "more is due\n"
		}
	case "late":
		v, back := strings.CutPrefix(a.next(), "-")
		by := a.duration(v)
		if back {
			by = -by
		}
		a.end()
		s.now += Time(by)
	case "end-waiters":
		code := a.code(a.next())
		a.end()
		s.endWaiters(code)
	case "tokens":
		v := a.next()
		if v != "none" && v != "some" {
			d.Fatalf(t, "tokens %s: none or some", v)
		}
		a.end()
		s.noTokens = v == "none"
	case "next":
		a.end()
		result = instant(s.shard.Next()) + "\n"
	case "state":
		a.end()
		result = s.state()
	default:
		d.Fatalf(t, "unknown directive %s", d.Cmd)
	}
	s.remember()
	return result + s.out.String()
}

// remember stores the grants for undo.
func (s *script) remember() {
	for _, fresh := range s.unread {
		for _, u := range fresh {
			s.grants[u.token] = u
		}
	}
}

func (s *script) session(name string) Session {
	if id, ok := s.sessions[name]; ok {
		return id
	}
	id := s.connect()
	s.sessions[name], s.names[id] = id, name
	return id
}

func (s *script) state() string { return stateOf(s.shard, s.names, s.connected) }

func stateOf(s *Shard, names map[Session]string, live []Session) string {
	var b strings.Builder
	locks := slices.Collect(s.locks.All())
	slices.SortFunc(locks, func(a, b *lockState) int { return strings.Compare(string(s.key(a)), string(s.key(b))) })
	for _, lock := range locks {
		if s.holderCount(lock) == 0 {
			fmt.Fprintf(&b, "%s: free\n", s.key(lock))
		}
		for g := range s.grants(lock) {
			who := ", holder " + names[g.holder]
			if g.holder == 0 {
				who = ""
			}
			if !s.standby && s.inherited(g) {
				who += ", inherited"
			}
			fmt.Fprintf(&b, "%s: token %d until %s%s%s%s\n", s.key(lock), g.token, instant(s.ends(g)), who, withNonce(s, s.idOf(g)), withShare(s.shareOf(g)))
		}
		var waiters []*request
		for _, it := range s.waiters.items {
			if it.v.lock == lock {
				waiters = append(waiters, it.v)
			}
		}
		slices.SortFunc(waiters, func(a, b *request) int { return int(a.place.arrival) - int(b.place.arrival) })
		for _, r := range waiters {
			who := "detached until " + instant(Time(s.waiters.items[r.waitSlot].at))
			if r.replica {
				who = "replica until " + instant(Time(s.waiters.items[r.waitSlot].at))
			}
			if r.state == queued {
				who = fmt.Sprintf("%s #%d", names[r.session], r.tag)
			}
			fmt.Fprintf(&b, "  waiting: %s, limit %s%s%s\n", who, instant(r.place.until), withNonce(s, r.id), withShare(r.share))
		}
		for _, session := range live {
			for r := s.replyOrder.oldest(session); r != nil; r = r.next {
				if r.lock == lock && r.state == ended {
					kind := map[Kind]string{Granted: "grant", TimedOut: "timeout", Refused: "refusal", Moved: "redirect"}[r.kind]
					fmt.Fprintf(&b, "  reply pending: %s of %s #%d\n", kind, names[session], r.tag)
				}
				if r.lock == lock && r.state == held {
					fmt.Fprintf(&b, "  held: %s #%d until %s%s\n", names[session], r.tag,
						instant(Time(s.heldRequests.items[r.waitSlot].at)), withNonce(s, r.id))
				}
				if r.next == s.replyOrder.oldest(session) {
					break
				}
			}
		}
	}
	if n := s.finished.n; n > 0 {
		fmt.Fprintf(&b, "finished requests: %d\n", n)
	}
	if b.Len() == 0 {
		return "empty\n"
	}
	return b.String()
}

func withNonce(s *Shard, id *requestID) string {
	if id == nil {
		return ""
	}
	return ", nonce " + string(s.nonceBytes(id))
}

func withShare(share uint16) string {
	switch share {
	case 0:
		return ""
	case protocol.AnyShare:
		return ", share any"
	}
	return fmt.Sprintf(", share %d", share)
}

func instant(t Time) string {
	if t == Never {
		return "never"
	}
	return time.Duration(t).String()
}

// arguments parses the arguments of a directive. A missing, wrong or unknown one fails the
// test.
type arguments struct {
	t    *testing.T
	d    *datadriven.TestData
	rest []datadriven.CmdArg
}

// next returns the next positional argument.
func (a *arguments) next() string {
	a.t.Helper()
	if len(a.rest) == 0 || len(a.rest[0].Vals) > 0 {
		a.d.Fatalf(a.t, "%s: an argument is missing", a.d.Cmd)
	}
	v := a.rest[0].Key
	a.rest = a.rest[1:]
	return v
}

// take returns the value of a named argument or flag.
func (a *arguments) take(name string) (string, bool) {
	a.t.Helper()
	for i, arg := range a.rest {
		if arg.Key != name {
			continue
		}
		a.rest = slices.Delete(slices.Clone(a.rest), i, i+1)
		if len(arg.Vals) > 1 || (name == "no-room" || name == "known-token") != (len(arg.Vals) == 0) {
			a.d.Fatalf(a.t, "%s: %s has %d values", a.d.Cmd, name, len(arg.Vals))
		}
		if len(arg.Vals) == 0 {
			return "", true
		}
		return arg.Vals[0], true
	}
	return "", false
}

func (a *arguments) end() {
	a.t.Helper()
	if len(a.rest) > 0 {
		a.d.Fatalf(a.t, "%s: unknown argument %q", a.d.Cmd, a.rest[0].String())
	}
}

func (a *arguments) duration(v string) time.Duration {
	a.t.Helper()
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 {
		a.d.Fatalf(a.t, "%s: %q is not a duration", a.d.Cmd, v)
	}
	return d
}

func (a *arguments) number(v string) uint64 {
	a.t.Helper()
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		a.d.Fatalf(a.t, "%s: %q is not a number", a.d.Cmd, v)
	}
	return n
}

// share takes the argument share, which is optional.
func (a *arguments) share() uint16 {
	a.t.Helper()
	v, ok := a.take("share")
	switch {
	case !ok:
		return 0
	case v == "any":
		return protocol.AnyShare
	}
	return uint16(a.number(v))
}

func (a *arguments) nonce(v string) Nonce {
	a.t.Helper()
	if !protocol.ValidNonce([]byte(v)) {
		a.d.Fatalf(a.t, "%s: %q is not a nonce", a.d.Cmd, v)
	}
	return MakeNonce([]byte(v))
}

func (a *arguments) code(v string) protocol.Code {
	a.t.Helper()
	for _, c := range protocol.Codes() {
		if c.String() == v {
			return c
		}
	}
	a.d.Fatalf(a.t, "%s: %q is not a code", a.d.Cmd, v)
	return 0
}
