package connlimit

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// world is a node with the accounts busy, which allows 2 connections, and calm. It allows 4 connections, 3 of them
// from one address.
type world struct {
	t          *testing.T
	limits     *Limits
	busy, calm *accounts.Account
	now        locktable.Time
	sessions   locktable.Session
}

func newWorld(t *testing.T) *world {
	file, err := accounts.Parse([]byte("busy: {secret-file: busy, keys: busy/, max-connections: 2}\ncalm: {secret-file: calm, keys: calm/}"), accounts.Sources{
		Secrets: func(name string) ([][]byte, error) { return [][]byte{[]byte(name)}, nil },
		Taken:   func([]byte) string { return "" },
	})
	if err != nil {
		t.Fatal(err)
	}
	r := accounts.NewRegistry()
	r.Replace(file)
	return &world{t: t, limits: New(4, 3), busy: r.Named("busy"), calm: r.Named("calm"), now: locktable.Time(time.Hour)}
}

// host is an address. Host 0 has none, like a client on the node's machine.
func host(n byte) netip.Addr {
	if n == 0 {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, n})
}

func (w *world) pass(d time.Duration) { w.now += locktable.Time(d) }

// open opens a connection, which says hello unless its account is nil.
func (w *world) open(from byte, a *accounts.Account) *Conn {
	c := new(Conn)
	w.sessions++
	c.Open(w.limits, w.now, w.sessions, host(from))
	c.MarkClient()
	if a != nil {
		c.SetAccount(w.now, a)
		c.SaidHello(w.now)
	}
	return c
}

// fill takes all places.
func (w *world) fill() (placed []*Conn) {
	for !w.limits.Full() {
		placed = append(placed, w.open(0, nil))
	}
	return placed
}

// screen parses a line as the node does, and then reuses its memory. The secret of an account is its name.
func (w *world) screen(c *Conn, text string) Verdict {
	line := Line{Text: []byte(text), Request: new(protocol.Request), Authorized: c.account != nil}
	line.Malformed = protocol.ParseRequest(line.Text, line.Request) != 0
	line.SameAccount = c.account != nil && string(line.Request.Secret) == c.account.Name
	defer clear(line.Text)
	return c.Screen(w.now, line)
}

// want checks the state of a connection, and how soon its reader has to wake up; 0 is never.
func (w *world) want(when string, c *Conn, state State, wakeUpIn time.Duration) {
	w.t.Helper()
	var got time.Duration
	if at := c.WakeUpAt(w.now); at != 0 {
		got = max(time.Duration(at-w.now), time.Nanosecond)
	}
	if c.State() != state || got != wakeUpIn {
		w.t.Errorf("%s: state %d, and a wake-up in %v; want %d and %v", when, c.State(), got, state, wakeUpIn)
	}
}

// Whatever the connections do, exactly those with a place are counted, no limit is exceeded, no connection stays
// without a deadline unless it is placed, and nothing is left behind.
func TestTheCountsFollowTheStates(t *testing.T) {
	lines := []string{"A busy/k 0 30", "A busy/k -1 30", "K busy/k 1 30", "C busy/k n", "P x", "H 1 me busy", "nonsense"}
	seen := map[State]bool{}
	for seed := range uint64(200) {
		rng, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		anyAccount := func() *accounts.Account { return []*accounts.Account{nil, w.busy, w.calm}[rng.IntN(3)] }
		conns := make([]*Conn, 8)
		for step := range 300 {
			w.pass(time.Duration(rng.IntN(30)) * time.Millisecond)
			i := rng.IntN(len(conns))
			c := conns[i]
			switch action := rng.IntN(8); {
			case c == nil && action == 0:
				conns[i] = w.open(0, nil)
				conns[i].SetAddress(w.now, host(1))
			case c == nil:
				conns[i] = w.open(byte(rng.IntN(3)), anyAccount())
			case action == 0:
				c.Close()
				conns[i] = nil
			case action == 1 && w.screen(c, "H 1 me busy") == Serve:
				c.SetAccount(w.now, anyAccount())
			case action == 2:
				for range 5000 {
					c.NoteRefusal()
				}
				c.ChargeRefusals(w.now)
			case action == 3 && c.State() == Paused:
				c.EndPause()
			case action == 3:
				c.LookForPlace(w.now)
			case action == 4:
				w.limits.Evict(w.now)
			default:
				w.screen(c, lines[rng.IntN(len(lines))])
			}
			if wrong := w.miscount(conns); wrong != "" {
				t.Fatalf("seed %d, step %d: %s", seed, step, wrong)
			}
			if c != nil {
				seen[c.State()] = true
			}
		}
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
		if wrong := w.miscount(nil); wrong != "" || !w.limits.Empty() {
			t.Fatalf("seed %d: something is left: %s", seed, wrong)
		}
	}
	if len(seen) != int(Refused)+1 {
		t.Errorf("only these states were reached: %v", seen)
	}
}

// miscount compares all counts with the connections, of which some may be nil.
func (w *world) miscount(conns []*Conn) string {
	var places, restricted int
	ofAddress, ofAccount := map[netip.Addr]int{}, map[*accounts.Account]int64{}
	for _, c := range conns {
		switch {
		case c == nil:
		case (c.WakeUpAt(w.now) == 0) != (c.State() == Placed):
			return fmt.Sprintf("a connection in state %d wakes up at %d", c.State(), c.WakeUpAt(w.now))
		case !c.OverLimit():
			places++
			ofAddress[c.addr]++
			ofAccount[c.account]++
		case !c.Evicted():
			restricted++
		}
	}
	delete(ofAddress, host(0))
	l, bySource := w.limits, 0
	for _, count := range l.restricted.bySource {
		bySource += max(count, 1)
	}
	got := fmt.Sprint(l.Places(), l.addresses.open, w.busy.Connections.Load(), w.calm.Connections.Load(), l.restricted.count(), bySource, l.Empty())
	want := fmt.Sprint(places, ofAddress, ofAccount[w.busy], ofAccount[w.calm], restricted, restricted, places+restricted == 0)
	exceeded := places > 4 || ofAddress[host(1)] > 3 || ofAccount[w.busy] > 2
	if got != want || exceeded {
		return fmt.Sprintf("the counts are %s, and the connections %s", got, want)
	}
	return ""
}
