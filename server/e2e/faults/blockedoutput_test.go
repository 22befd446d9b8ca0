//go:build linux

package faults

import (
	"io"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/relay"
)

const (
	blockedKey   = "lock/0"
	blockedLease = 7 * time.Second
	// timeToTell is how much later than the holder's own count the node ends the lease of a holder that is cut off.
	// Otherwise the two are milliseconds apart, and a busy machine would decide which is seen first.
	timeToTell = 2 * time.Second
)

// blockedOutput stops the holder's stderr twice, each time for longer than a lease. The first time the holder
// has something to log, and must keep its lock. The second time it is cut off, and must tell its work.
func (tr *trial) blockedOutput() {
	link := tr.startLink()
	tr.startHolder(link.Addr)
	token := tr.holder.hold([]string{blockedKey}, blockedLease)[0]
	entries := tr.queueRival()

	tr.stderr.stop()
	link.sendMalformedLine()
	select {
	case entered := <-entries:
		tr.lost++
		tr.judgeEntry(entered)
		return
	case <-time.After(blockedLease + time.Second):
	}
	_, wasTold := tr.holder.told(0)
	if wasTold {
		tr.lost++
		return
	}
	before := tr.stderr.shown.Load()
	tr.stderr.resume()
	tr.until("the holder logs the malformed line, without which this fault tests nothing", func() bool { return tr.stderr.shown.Load() > before })
	tr.until("the holder has written its lines to the end", tr.stderr.isQuiet)

	tr.stderr.stop()
	link.cut()
	// To the holder, this is like a renewal whose answer was lost.
	_, _, err := tr.rival.Keep(tr.t.Context(), blockedKey, token, blockedLease+timeToTell)
	ok(tr.t, err)
	tr.until("the rival gets the key", func() bool { return len(entries) > 0 })
	tr.judgeEntry(<-entries)
}

// entry is the end of the rival's wait.
type entry struct {
	at  time.Time
	err error
}

func (tr *trial) queueRival() <-chan entry {
	entries := make(chan entry, 1)
	go func() {
		_, err := tr.rival.Acquire(tr.t.Context(), blockedKey, client.Lease(time.Hour))
		entries <- entry{time.Now(), err}
	}()
	return entries
}

func (tr *trial) judgeEntry(e entry) {
	ok(tr.t, e.err)
	toldAt, wasTold := tr.holder.told(0)
	if !wasTold || toldAt.After(e.at) {
		tr.untold++
	}
}

// link is a relay between the holder and its node.
type link struct {
	*relay.Relay
	holders sync.Map // the holder's side of each connection
	isCut   atomic.Bool
}

func (tr *trial) startLink() *link {
	l := new(link)
	var err error
	l.Relay, err = relay.Start(relay.Config{Targets: []string{tr.node.Addr}, Carry: l.carry})
	ok(tr.t, err)
	tr.t.Cleanup(l.Close)
	return l
}

func (l *link) carry(holder, node *net.TCPConn) error {
	if l.isCut.Load() {
		return nil
	}
	l.holders.Store(holder, nil)
	defer l.holders.Delete(holder)
	go func() { _, _ = io.Copy(holder, node) }() // ends when the relay closes both sides
	_, err := io.Copy(node, holder)
	return err
}

// sendMalformedLine makes every client log a warning on the path that reads answers, and connect again (SPEC.md 13.13).
func (l *link) sendMalformedLine() {
	present := maps.Collect(l.holders.Range) // the new connections must not get the line too
	for holder := range present {
		_, _ = io.WriteString(holder.(net.Conn), "malformed\n") // the holder may have closed this connection
	}
}

// cut closes the present connections and all later ones. The port stays taken, or another trial's node could get it.
func (l *link) cut() {
	l.isCut.Store(true)
	l.CloseConnections()
}
