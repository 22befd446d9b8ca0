package machine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// world has machines, a network and a cluster on virtual time. Its seed decides all that happens.
type world struct {
	t       *testing.T
	seed    uint64
	random  *rand.Rand
	now     time.Duration
	agenda  []event // the next one last
	cluster *cluster
	clients []*client
	wires   []*wire
	way     time.Duration // the longest that a line is on its way
	story   []string
	// check runs after each event.
	check func()
	// onRequest runs before a request goes on its way.
	onRequest func(x *wire, line string)
}

type event struct {
	at time.Duration
	do func()
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), check: func() {}, onRequest: func(*wire, string) {}}
	w.way = w.upTo(40 * time.Millisecond)
	w.cluster = newCluster(w)
	return w
}

func (w *world) roll(sides int) int { return w.random.IntN(sides) }

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Millisecond + time.Duration(w.random.Int64N(int64(d))).Truncate(time.Millisecond)
}

func (w *world) note(format string, args ...any) {
	w.story = append(w.story, w.now.String()+" "+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Log(strings.Join(w.story[max(0, len(w.story)-*storyLines):], "\n"))
	w.t.Fatalf("seed %d at %v: %s", w.seed, w.now, fmt.Sprintf(format, args...))
}

// at runs do after all that was planned for the same time before.
func (w *world) at(at time.Duration, do func()) {
	i := sort.Search(len(w.agenda), func(i int) bool { return w.agenda[i].at <= at })
	w.agenda = slices.Insert(w.agenda, i, event{at, do})
}

func (w *world) after(d time.Duration, do func()) { w.at(w.now+d, do) }

func (w *world) run(d time.Duration) {
	end := w.now + d
	for len(w.agenda) > 0 && w.agenda[len(w.agenda)-1].at <= end {
		next := w.agenda[len(w.agenda)-1]
		w.agenda = w.agenda[:len(w.agenda)-1]
		w.now = next.at
		next.do()
		w.check()
	}
	w.now = end
}

// client is a machine with a driver for the world.
type client struct {
	w       *world
	name    string
	m       *Machine
	isSlow  bool // its clock loses 0.9 %
	process standstill
	timerAt time.Duration
	waiting int // calls
	// onLifelines gets the effects for the lifelines.
	onLifelines func(Effect)
}

// standstill holds up the events of a process that is paused, and keeps their order.
type standstill struct {
	isPaused bool
	backlog  []func()
}

func (s *standstill) do(f func()) {
	if s.isPaused {
		s.backlog = append(s.backlog, f)
		return
	}
	f()
}

func (s *standstill) pause(w *world, d time.Duration) {
	if s.isPaused {
		return
	}
	s.isPaused = true
	w.after(d, func() {
		backlog := s.backlog
		*s = standstill{}
		for _, f := range backlog {
			f()
		}
	})
}

type failure struct{ Failure }

func (f *failure) Error() string { return f.Op + " " + f.Key + ": " + f.Reason.Error() }
func (f *failure) Unwrap() error { return f.Reason }

func (w *world) client(addrs ...string) *client {
	c := &client{w: w, name: fmt.Sprint("c", len(w.clients)), isSlow: w.roll(2) == 0, timerAt: Never, onLifelines: func(Effect) {}}
	settings := Settings{
		Name:           c.name,
		NoncePrefix:    NoncePrefix([12]byte{byte(len(w.clients))}, false),
		ConnectTimeout: time.Second,
		RetryFor:       10 * time.Second,
		OnlyListed:     addrs[0] == front,
		HasLifelines:   true,
		Jitter:         func(d time.Duration) time.Duration { return d },
		NewGrant:       func() *Grant { return new(Grant) },
		NewError:       func(f *Failure) error { return &failure{*f} },
		NewServerError: func(a *protocol.Answer) error { return errors.New(string(a.CodeName)) },
	}
	for _, text := range addrs {
		address, err := ParseAddress(text)
		if err != nil {
			w.t.Fatal(err)
		}
		settings.Addresses = append(settings.Addresses, address)
	}
	c.m = New(settings)
	w.clients = append(w.clients, c)
	c.step(func() {})
	return c
}

// clock returns the client's time at a time of the world.
func (c *client) clock(t time.Duration) Time {
	if c.isSlow {
		t -= t * 9 / 1000
	}
	return Start + t
}

// worldTime returns when the client's clock has reached t.
func (c *client) worldTime(t Time) time.Duration {
	if c.isSlow {
		return (t-Start)*1000/991 + 2
	}
	return t - Start
}

// step gives the machine an input, as soon as its process runs.
func (c *client) step(input func()) {
	c.process.do(func() {
		c.m.SetTime(c.clock(c.w.now))
		input()
		for _, effect := range slices.Clone(c.m.Settle()) {
			c.handle(effect)
		}
		deadline := c.m.Deadline()
		if deadline < c.timerAt {
			c.timerAt = deadline
			c.w.at(c.worldTime(deadline), func() { c.step(func() { c.timerAt = Never }) })
		}
	})
}

// call starts a call, and has then run in a later step.
func (c *client) call(start func(*Call), then func(Result)) *Call {
	call := &Call{Waiter: then}
	c.waiting++
	c.step(func() { start(call) })
	return call
}

func (c *client) handle(effect Effect) {
	w := c.w
	soon := func(input func()) { w.after(0, func() { c.step(input) }) }
	switch e := effect.(type) {
	case Finish:
		then, isFirst := e.Call.Waiter.(func(Result))
		if !isFirst {
			w.fail("%s has finished a call twice", c.name)
		}
		e.Call.Waiter = nil
		c.waiting--
		w.after(0, func() { c.process.do(func() { then(e.Call.Result) }) })
	case Ended:
		if e.Grant.EndWork != nil {
			e.Grant.EndWork(e.Grant.Cause())
		}
	case Prepare:
		soon(func() { e.Conn.Prepared(&Plan{Targets: []string{w.cluster.lookUp(e.Conn.Address().Text)}}) })
	case Dial:
		w.after(w.upTo(w.way), func() { c.step(func() { c.dial(e.Conn) }) })
	case Write:
		soon(func() { e.Conn.Socket.(*wire).write() })
	case HalfClose:
		soon(func() { e.Conn.Socket.(*wire).halfClose() })
	case Reset:
		if x, isOpen := e.Conn.Socket.(*wire); isOpen {
			x.closeAtServer()
		}
	case Log:
		w.note("%s logs %s %v", c.name, e.Text, e.Attrs)
		// A nonce that went to two connections may bring a grant twice, and a reset is a safe answer to that.
		if strings.Contains(e.Text, "the server sent") && !strings.Contains(e.Text, "already given") {
			w.fail("%s distrusts a sound server: %s", c.name, e.Text)
		}
	case Reached, Retired, Untie, EndLifelines:
		c.onLifelines(e)
	}
}

func (c *client) dial(n *Conn) {
	node := c.w.cluster.nodeAt(n.Target())
	if node.isDown {
		n.Closed(errors.New("refused"))
		return
	}
	x := &wire{client: c, conn: n, node: node, name: fmt.Sprintf("%s-%s#%d", c.name, node.addr[:2], len(c.w.wires))}
	n.Socket = x
	if n.Opened("", false) {
		c.w.wires = append(c.w.wires, x)
	}
}

// wire is a connection. Bytes that are on their way to the server still arrive after the client has given it up.
type wire struct {
	client   *client
	conn     *Conn
	node     *node
	name     string
	up, down time.Duration // when the last bytes arrive
	lines    protocol.Lines
	batch    *string
	batchAt  time.Duration
	isClosed bool // at the server
	// turns has the answers to the acquires of each key, which must keep their order.
	turns map[string][]*turn
}

func (x *wire) toServer(do func()) {
	w := x.client.w
	x.up = max(x.up, w.now+w.upTo(w.way))
	w.at(x.up, func() { x.node.process.do(do) })
}

func (x *wire) toClient(input func()) {
	w := x.client.w
	x.down = max(x.down, w.now+w.upTo(w.way))
	w.at(x.down, func() { x.client.step(input) })
}

func (x *wire) write() {
	w := x.client.w
	lines := strings.FieldsFunc(string(x.conn.TakeOutput(nil)), func(r rune) bool { return r == '\n' })
	x.conn.Written()
	for _, line := range lines {
		w.note("%s > %s", x.name, line)
		w.onRequest(x, line)
	}
	x.toServer(func() {
		for _, line := range lines {
			w.cluster.read(x, line)
		}
	})
}

// send has the answers of one instant arrive in one read.
func (x *wire) send(format string, args ...any) {
	if x.isClosed {
		return
	}
	w := x.client.w
	line := fmt.Sprintf(format, args...)
	w.note("%s < %s", x.name, line)
	if x.batch != nil && x.batchAt == w.now && len(*x.batch) < 900 {
		*x.batch += line + "\n"
		return
	}
	batch := new(line + "\n")
	x.batch, x.batchAt = batch, w.now
	x.toClient(func() {
		if x.conn.state != connDead {
			x.lines.Fed(copy(x.lines.Free(), *batch))
			x.conn.Received(&x.lines)
		}
	})
}

func (x *wire) halfClose() {
	x.write()
	x.toServer(func() {
		x.isClosed = true
		x.toClient(func() { x.conn.Closed(errors.New("closed by the server")) })
	})
}

func (x *wire) closeAtServer() { x.toServer(func() { x.isClosed = true }) }

// cut loses the answers that are on their way. The server may still read the requests that are.
func (x *wire) cut() {
	x.client.w.note("%s is cut", x.name)
	x.client.step(func() { x.conn.Closed(errors.New("reset")) })
}
