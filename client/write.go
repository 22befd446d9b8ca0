package client

import (
	"runtime"
	"slices"
)

// A connection has one writer at a time: its flusher, or a caller that finds it idle. That saves a
// single caller the flusher's wake-up, while the flusher joins the requests of many callers.

// ownWriteTop is how many requests a connection may owe when a caller writes to it. A caller must
// not block in a write, and so few always fit into the buffer of a TCP socket.
const ownWriteTop = 16

// output is what a connection has to write. Guarded by Client.mu.
type output struct {
	out          []byte        // lines that no writer has taken yet
	fastReleases []*delivery   // those among the lines
	writer       bool          // somebody will write them
	wake         chan struct{} // makes the flusher the writer; room for one
	tcp          bool          // the lines go to a socket, also if through TLS

	spareOut          []byte
	spareFastReleases []*delivery
}

// lockToWrite locks the client for a caller that may write its requests itself.
func (c *Client) lockToWrite() {
	c.mu.Lock()
	c.callerWrites = !c.manyCallers
}

// unlockAndWrite ends what lockToWrite began.
func (c *Client) unlockAndWrite() {
	n := c.callersConn
	c.callerWrites, c.callersConn = false, nil
	if n != nil {
		if n.pend.count <= ownWriteTop {
			n.write()
		}
		if n.writer = false; len(n.out) > 0 || n.closing {
			n.kick()
		}
	}
	c.mu.Unlock()
}

// kick finds a writer, unless there is one.
func (n *conn) kick() {
	if n.writer {
		return
	}
	n.writer = true
	if c := n.c; c.callerWrites && n.tcp {
		c.callerWrites, c.callersConn = false, n
		return
	}
	n.wake <- struct{}{}
}

// flush writes whenever it is woken. If the client has many callers, it first lets them add their
// requests. A write that blocks is ended by fail.
func (n *conn) flush() {
	c := n.c
	defer c.wg.Done()
	for {
		select {
		case <-n.wake:
		case <-n.gone:
			return
		}
		c.mu.Lock()
		for len(n.out) > 0 && !n.dead {
			for had := 0; c.manyCallers && len(n.out) > had; {
				had = len(n.out)
				c.mu.Unlock()
				runtime.Gosched()
				c.mu.Lock()
			}
			n.write()
		}
		closing := n.closing && !n.dead
		n.writer = closing || n.dead // for good
		c.mu.Unlock()
		if closing {
			n.halfClose()
			return
		}
	}
}

// write writes all of out in one call. It unlocks Client.mu meanwhile.
func (n *conn) write() {
	buf, releases := n.out, n.fastReleases
	n.out, n.fastReleases = n.spareOut[:0], n.spareFastReleases[:0]
	traces := n.c.mu.traces // no hook holds up a write
	n.c.mu.traces = nil
	n.c.mu.Unlock()
	_, err := n.nc.Write(buf)
	if err == nil {
		// Backwards, so that the block of several keys wakes up once.
		for _, d := range slices.Backward(releases) {
			d.block.completeFastRelease()
		}
	}
	clear(releases)
	if cap(buf) > 64<<10 {
		buf = nil
	}
	n.c.mu.Lock()
	n.c.mu.traces = traces
	n.spareOut = buf
	n.spareFastReleases = releases
	if err != nil {
		n.fail(err)
	}
}
