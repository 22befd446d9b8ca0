package sim

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// In quorum mode, each table that a node restores from a snapshot is compared with its original: the table that the
// active node had at the snapshot's last entry. The members report these events in their logs, at the level debug.

// tableImage is what is compared of a table. Its times are those of the simulation.
type tableImage struct {
	position uint64 // in the active node's log of changes
	version  int    // of the cluster
	digest   string
	highest  uint64 // token
	leases   []leaseEnd
	spent    [][16]byte // nonces, by their fingerprints
}

type leaseEnd struct {
	token uint64
	at    Time
}

// original is the table that a snapshot must yield.
type original struct {
	tableImage
	continued bool // another node has begun the snapshot
}

// entryID identifies an entry of the log.
type entryID struct{ index, term uint64 }

// snapshotWriter follows the snapshot that a process writes. The table of the active node is ahead of the entries
// that the node has proposed, so the original is one of the earlier images.
type snapshotWriter struct {
	log       *replication.Log // of the term in which the process writes the snapshot; nil: it writes none
	continued bool
	images    []tableImage // one for each change of the table
}

func (p *process) image() tableImage {
	image := tableImage{version: p.member.Version(), digest: string(p.digest())}
	for _, sh := range p.shards {
		table := sh.admit.Table
		image.highest = max(image.highest, table.HighestToken())
		readAt := p.s.now - Time(p.Now()-table.Now())
		p.s.rows, _ = table.Snapshot().Next(table.Now(), math.MaxInt, p.s.rows)
		for i := range p.s.rows {
			switch row := &p.s.rows[i]; row.Kind {
			case locktable.GrantMade:
				if row.Lease > 0 {
					image.leases = append(image.leases, leaseEnd{row.Token, readAt + row.Lease})
				}
			case locktable.FinishedEarlier:
				image.spent = append(image.spent, row.Pair)
				p.s.noteSpent(row.Pair, readAt-row.Age)
			}
		}
	}
	return image
}

// noteSpent keeps the earliest time since which a table has had the nonce as spent. A node that reads an old change
// takes the nonce for younger than it is.
func (s *Sim) noteSpent(pair [16]byte, since Time) {
	known, ok := s.spentSince[pair]
	if !ok || since < known {
		s.spentSince[pair] = since
	}
}

// beginsSnapshot is called when the process begins a snapshot, or continues that of another node.
func (p *process) beginsSnapshot(continued bool) {
	p.writer = snapshotWriter{log: p.log, continued: continued}
	p.noteImage()
	// A snapshot of these small tables takes a few milliseconds, so chance alone would hardly ever interrupt one.
	p.s.after(p.s.between(0, 5*time.Millisecond+p.s.plan.latency), func() { p.s.mishap(p, 0.05, "crashes during a snapshot") })
}

// noteImage is called after each change of the table.
func (p *process) noteImage() {
	w := &p.writer
	if w.log == nil || w.log != p.log {
		return
	}
	image := p.image()
	image.position = p.log.Pos()
	w.images = append(w.images, image)
}

// endsSnapshot is called when the process has proposed the last entry of a snapshot.
func (p *process) endsSnapshot(attrs []slog.Attr) {
	s, w := p.s, p.writer
	p.writer = snapshotWriter{}
	position := number(attrs, "position")
	images := slices.DeleteFunc(w.images, func(image tableImage) bool { return image.position > position })
	if len(images) == 0 {
		s.fail("n%d ends a snapshot before the position at which it has begun", p.n.id)
	}
	s.originals[entryOf(attrs)] = original{images[len(images)-1], w.continued}
	if w.continued { // a node must start before the next snapshot replaces this one
		n := pick(s, s.nodes...)
		s.after(s.between(0, heartbeat), func() {
			if n.proc != nil {
				s.mishap(n.proc, 0.5, "crashes after a continued snapshot")
			}
		})
	}
}

// checkRestored is called when the process has applied the last entry of the snapshot that its table begins with.
func (p *process) checkRestored(attrs []slog.Attr) {
	s, entry := p.s, entryOf(attrs)
	want, written := s.originals[entry]
	if !written {
		s.fail("n%d has restored a snapshot that no node has written: %+v", p.n.id, entry)
	}
	got := p.image()
	differs := func(format string, args ...any) {
		s.fail("n%d has restored another table than the original: "+format, append([]any{p.n.id}, args...)...)
	}
	if line := firstMissing(want.digest, got.digest); line != "" {
		differs("it lacks %q, and has %q", line, firstMissing(got.digest, want.digest))
	}
	if line := firstMissing(got.digest, want.digest); line != "" {
		differs("it also has %q", line)
	}
	if got.highest != want.highest {
		differs("its highest token is %d, and not %d", got.highest, want.highest)
	}
	if got.version < want.version {
		differs("its cluster version is %d, and not %d", got.version, want.version)
	}
	if pair, lost := s.lostNonce(want.spent, got.spent); lost {
		differs("the nonce %x is not spent", pair)
	}
	// A takeover extends the leases in the table of the new active node, but not in the rows that the log has.
	if token := shortenedLease(want.leases, got.leases, s.now); token != 0 && !want.continued {
		differs("the lease of %d ends earlier", token)
	}
	s.countRestored(&want)
}

// firstMissing returns a line of the first digest that the second one lacks, or else nothing.
func firstMissing(first, second string) string {
	others := slices.Sorted(strings.Lines(second))
	for line := range strings.Lines(first) {
		if _, found := slices.BinarySearch(others, line); !found {
			return line
		}
	}
	return ""
}

// lostNonce returns a nonce that is spent only in the original, although it is too young to be forgotten.
func (s *Sim) lostNonce(want, got [][16]byte) (pair [16]byte, lost bool) {
	spent := map[[16]byte]bool{}
	for _, pair := range got {
		spent[pair] = true
	}
	for _, pair := range want {
		if !spent[pair] && s.now-s.spentSince[pair] < rememberFinished {
			return pair, true
		}
	}
	return [16]byte{}, false
}

// shortenedLease returns the token of a lease that ends earlier than in the original, or else 0.
func shortenedLease(want, got []leaseEnd, now Time) (token uint64) {
	ends := map[uint64]Time{}
	for _, l := range got {
		ends[l.token] = l.at
	}
	for _, l := range want {
		if cmp.Or(ends[l.token], now) < l.at {
			return l.token
		}
	}
	return 0
}

// rowMarks has the text by which a digest shows each kind of row.
var rowMarks = map[string]string{
	"waiters": " < ", "shares": " /", "values": ` ="`, "owners": " @", "records": " record", "unties": " untied", "soft breaks": " revoked",
}

// countRestored counts the kinds of row that were compared.
func (s *Sim) countRestored(o *original) {
	what := "restored tables compared"
	s.count(what)
	if !o.continued {
		return
	}
	what += ", of a continued snapshot"
	s.count(what)
	for kind, mark := range rowMarks {
		if strings.Contains(o.digest, mark) {
			s.count(what + " with " + kind)
		}
	}
	if len(o.spent) > 0 {
		s.count(what + " with spent nonces")
	}
}

func entryOf(attrs []slog.Attr) entryID {
	return entryID{number(attrs, "index"), number(attrs, "term")}
}

func number(attrs []slog.Attr, key string) uint64 {
	i := slices.IndexFunc(attrs, func(a slog.Attr) bool { return a.Key == key })
	return attrs[i].Value.Uint64()
}
