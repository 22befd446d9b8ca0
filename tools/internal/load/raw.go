package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Raw speaks a wire protocol to one server. It allocates nothing for an uncontended pair.
type Raw struct {
	Addr string
	Wire Wire
}

// Run implements Driver. A lost connection ends the run.
func (d Raw) Run(ctx context.Context, p Plan) (*Result, error) {
	r, err := newRun(p)
	if err != nil {
		return nil, err
	}
	defer r.abort(nil)
	opened := context.AfterFunc(ctx, func() { r.abort(nil) })
	defer opened()
	workers := make([]worker, r.Connections)
	for i := range workers {
		if workers[i], err = d.open(r, i); ctx.Err() != nil {
			return nil, errInterrupted
		} else if err != nil {
			return nil, fmt.Errorf("connection %d of %d: %w", i+1, r.Connections, err)
		}
	}
	opened()
	return r.execute(ctx, workers)
}

func (d Raw) open(r *run, i int) (*pipeline, error) {
	conn, err := Dial(r.aborted, d.Addr)
	if err != nil {
		return nil, err
	}
	if err := d.Wire.Greet(conn); err != nil {
		return nil, err
	}
	c := &pipeline{pairs: r.pairsOf(i, r.Connections), conn: conn, wire: d.Wire, slots: make([]slot, r.Depth)}
	for j := range c.slots {
		s := &c.slots[j]
		s.number, s.lease = i*r.Depth+j, r.Lease
		copy(s.nonce[:], fmt.Sprintf("%016x", rand.Uint64()))
		c.free = append(c.free, s)
	}
	return c, conn.SetReadDeadline(time.Time{})
}

// pipeline keeps one connection busy. It reads all answers that have arrived, and sends the
// requests that follow from them in one write.
type pipeline struct {
	lock sync.Mutex // guards all below
	pairs
	conn  *Conn
	wire  Wire
	slots []slot
	free  []*slot

	requests []request // in the order of sending
	answered int       // requests[:answered] are unused
	answer   protocol.Answer
}

// slot runs one pair after the other.
type slot struct {
	pair
	number int // among all slots of the run
	lease  time.Duration
	serial uint32   // of the pair
	nonce  [24]byte // 16 random digits, then serial
	floor  uint64   // if impatient: the key's last token before the acquire

	state   slotState
	pending int // unanswered requests
}

type slotState uint8

const (
	idle slotState = iota
	waiting
	gaveUp
	holding
	releasing
)

type request struct {
	op protocol.Op
	*slot
}

func (c *pipeline) work() error {
	defer c.do(func(instant) { c.finish() })
	defer context.AfterFunc(c.stopped, func() { c.do(c.releaseAll) })()
	for c.wake(); ; {
		err := c.conn.receive()
		done := false
		c.do(func(now instant) {
			if done = c.done(now); err == nil {
				err = c.handleAnswers(now)
			}
		})
		if done {
			return nil
		}
		if err != nil {
			return fmt.Errorf("connection to %s: %w", c.conn.RemoteAddr(), err)
		}
	}
}

func (c *pipeline) wake() { c.do(func(instant) {}) }

func (c *pipeline) done(now instant) bool { return len(c.free) == len(c.slots) && c.over(now) }

// do handles an event, starts the pairs that are due, and sends all new requests.
func (c *pipeline) do(event func(now instant)) {
	c.lock.Lock()
	defer c.lock.Unlock()
	now := c.now()
	event(now)
	for len(c.free) > 0 && c.acquire(c.free[len(c.free)-1], now) {
		c.free = c.free[:len(c.free)-1]
	}
	if c.conn.Flush() != nil || c.done(now) {
		c.conn.Close() // ends work
	}
}

// after schedules an event for the slot's current pair.
func (c *pipeline) after(d time.Duration, s *slot, event func(*slot, instant)) {
	serial := s.serial
	time.AfterFunc(d, func() {
		c.do(func(now instant) {
			if s.serial == serial {
				event(s, now)
			}
		})
	})
}

func (c *pipeline) send(op protocol.Op, s *slot) {
	c.conn.Out = c.wire.appendRequest(c.conn.Out, op, s)
	c.requests = append(c.requests, request{op, s})
	s.pending++
}

// acquire starts a pair in a free slot. It reports false if none is due.
func (c *pipeline) acquire(s *slot, now instant) bool {
	if !c.begin(&s.pair, s.number, now) {
		return false
	}
	s.state = waiting
	s.serial++
	appendHex(s.nonce[:16], s.serial)
	c.send(protocol.OpAcquire, s)
	if s.impatient {
		s.floor = c.ledger[s.index].token.Load()
		c.after(c.patience(), s, c.giveUp)
	}
	return true
}

func (c *pipeline) giveUp(s *slot, _ instant) {
	if s.state != waiting {
		return
	}
	s.state = gaveUp
	c.count(&c.counts.Cancelled)
	if c.wire.cancels() {
		c.send(protocol.OpCancel, s)
	}
}

func (c *pipeline) retry(s *slot, now instant) {
	if s.state == gaveUp || c.over(now) {
		c.recycle(s)
		return
	}
	c.send(protocol.OpAcquire, s)
}

func (c *pipeline) release(s *slot, now instant) {
	if s.state == holding {
		s.state = releasing
		c.releasing(&s.pair, now)
		c.send(protocol.OpRelease, s)
	}
}

func (c *pipeline) releaseAll(now instant) {
	for i := range c.slots {
		c.release(&c.slots[i], now)
	}
}

// recycle frees the slot if all its requests are answered.
func (c *pipeline) recycle(s *slot) {
	if s.pending == 0 {
		s.state = idle
		c.free = append(c.free, s)
	}
}
