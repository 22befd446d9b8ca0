package quorum

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// conn is a connection between two nodes. What is sent arrives in order; while the direction is cut
// it waits.
type conn struct {
	w      *world
	a, b   *proc // a has dialed
	genA   uint64
	genB   uint64
	open   bool
	busy   bool
	stuck  bool        // behind a frame that the network drops
	queues [2][]func() // from a, from b
	moving [2]bool
}

func (c *conn) ends(dir int) (from, to *proc) {
	if dir == 0 {
		return c.a, c.b
	}
	return c.b, c.a
}

func (c *conn) send(dir int, f func()) {
	c.queues[dir] = append(c.queues[dir], f)
	if !c.moving[dir] {
		c.moving[dir] = true
		c.w.after(c.w.between(50*time.Microsecond, time.Millisecond), func() { c.move(dir) })
	}
}

func (c *conn) move(dir int) {
	from, to := c.ends(dir)
	c.moving[dir] = false
	if len(c.queues[dir]) == 0 {
		return
	}
	c.moving[dir] = true
	if c.w.blocked[from.id][to.id] {
		c.w.stalled = append(c.w.stalled, func() { c.move(dir) })
		return
	}
	f := c.queues[dir][0]
	c.queues[dir] = c.queues[dir][1:]
	to.deliver(f)
	if c.moving[dir] = len(c.queues[dir]) > 0; c.moving[dir] {
		c.w.after(c.w.between(10*time.Microsecond, 300*time.Microsecond), func() { c.move(dir) })
	}
}

// close closes the connection from one end. The other end notices when the network lets it.
func (c *conn) close(by *proc, ended bool) {
	if !c.open {
		return
	}
	c.open = false
	dir := 0
	if by == c.b {
		dir = 1
	}
	if c.a.outs[c.b.id] == c {
		c.a.outs[c.b.id] = nil
	}
	if c.b.ins[c.a.id] == c {
		c.b.ins[c.a.id] = nil
	}
	c.queues[dir] = nil
	c.send(dir, func() {
		if by == c.a {
			c.b.member.LinkDown(c.w.now, uint8(c.a.id), false, c.genB, ended)
		} else {
			c.a.member.LinkDown(c.w.now, uint8(c.b.id), true, c.genA, ended)
		}
	})
}

func (p *proc) Dial(peer uint8, _ string) {
	w, to := p.w, p.w.nodes[peer]
	p.gens++
	gen := p.gens
	w.after(w.between(100*time.Microsecond, 2*time.Millisecond), func() {
		cut := w.blocked[p.id][to.id] || w.blocked[to.id][p.id]
		if cut || to.p != nil && to.p.paused {
			w.after(timeout, func() { p.deliver(func() { p.member.DialFailed(w.now, peer, false, false) }) })
			return
		}
		if to.p == nil {
			p.deliver(func() { p.member.DialFailed(w.now, peer, true, false) })
			return
		}
		if p.dead || p.paused {
			p.deliver(func() { p.member.DialFailed(w.now, peer, false, false) })
			return
		}
		b := to.p
		b.gens++
		c := &conn{w: w, a: p, b: b, genA: gen, genB: b.gens, open: true}
		if old := b.ins[p.id]; old != nil {
			old.close(b, false)
		}
		b.ins[p.id], p.outs[peer] = c, c
		hello := p.member.Hello()
		b.member.LinkUp(w.now, uint8(p.id), false, c.genB, hello)
		if c.open {
			p.member.Introduce(peer, b.member.cfg.MaxVersion)
			p.member.LinkUp(w.now, peer, true, gen, b.member.Hello())
		} else {
			p.deliver(func() { p.member.DialFailed(w.now, peer, false, false) })
		}
	})
}

func (p *proc) Cut(peer uint8) {
	for _, c := range []*conn{p.outs[peer], p.ins[peer]} {
		if c != nil {
			c.close(p, false)
		}
	}
}

// Ban is for a second process with the id of a node. There is none in the simulation.
func (p *proc) Ban(uint64) { p.w.fail("n%d rejects a restarted process", p.id) }

func (p *proc) Send(peer uint8, payload []byte) {
	if payload[0] == payloadRaft && p.member.leader == 0 {
		must(decodeRaft(payload, p.voted))
	}
	if m := p.member; m.leader == m.id { // it has voted for itself
		p.w.votes[m.id] = &pb.Message{Term: new(m.term), To: new(m.id)}
	}
	if c := p.outs[peer]; c != nil {
		payload = slices.Clone(payload)
		c.send(0, func() {
			if c.open {
				c.b.member.Receive(p.w.now, uint8(p.id), payload)
			}
		})
	}
}

// largeFrame is the length above which a network with a wrong MTU drops a frame. It is far below a real
// one, as the simulated clients are few.
const largeFrame = 100

// healData ends the loss of large frames. Real connections would recover, or time out.
func (w *world) healData() {
	clear(w.noData[:])
	for _, n := range w.nodes {
		for id := 0; n.p != nil && id < len(w.nodes); id++ {
			if c := n.p.ins[id]; c != nil && c.stuck {
				c.close(n.p, false)
				n.p.deliver(func() { c.b.member.LinkDown(w.now, uint8(id), false, c.genB, false) })
			}
		}
	}
}

func (p *proc) Kick(peer uint8) {
	c := p.ins[peer]
	if c == nil || c.busy {
		return
	}
	c.busy = true
	p.w.after(10*time.Microsecond, func() {
		c.busy = false
		if !c.open || p.dead || c.stuck {
			return
		}
		frame, ok, _ := p.member.Next(peer, 64<<10, nil)
		if !ok {
			return
		}
		if c.stuck = p.w.noData[p.id]>>peer&1 == 1 && len(frame) > largeFrame; c.stuck {
			p.w.counts["dropped frames"]++
			return
		}
		c.send(1, func() {
			if c.open {
				c.a.member.Receive(p.w.now, uint8(p.id), frame)
			}
		})
		p.Kick(peer)
	})
}
