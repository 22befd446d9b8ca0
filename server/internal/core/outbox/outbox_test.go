package outbox

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const testLease = time.Minute

// answer is what the model knows of an answer. Its key is unique, and names it in its line.
type answer struct {
	op    protocol.Op
	key   string
	token uint64
	pos   uint64
	isNew bool           // it is a grant that can be undone
	made  locktable.Time // by the table
	read  locktable.Time // when the connection was last read then
}

// model drives an outbox, and checks the package's invariant against a plain list of the answers.
type model struct {
	t          *testing.T
	rng        *rand.Rand
	durability contract.Durability
	marks      *Marks
	box        Outbox

	end           uint64 // of the log
	now, lastRead locktable.Time
	count         uint64
	pending       []answer       // in the order in which they were made
	answeredRead  locktable.Time // the latest read among the answers that have left
	passes        int
}

func TestOutboxKeepsItsInvariant(t *testing.T) {
	for _, durability := range []contract.Durability{contract.Memory, contract.Standbys, contract.Disk, contract.Quorum} {
		passes := 0
		for seed := range uint64(500) {
			t.Run(fmt.Sprint(durability, "/", seed), func(t *testing.T) {
				m := newModel(t, durability, seed)
				for range m.rng.IntN(120) {
					m.step()
				}
				m.finish()
				passes += m.passes
			})
		}
		if durability == contract.Disk && passes == 0 {
			t.Error("no release has passed a grant")
		}
	}
}

func newModel(t *testing.T, durability contract.Durability, seed uint64) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(seed, 0)), durability: durability, marks: NewMarks(durability)}
	m.marks.Committed.Store(0)
	m.marks.Written.Store(0)
	m.box = New(m.marks)
	return m
}

func (m *model) step() {
	m.now += locktable.Time(m.rng.IntN(3)) * locktable.Time(time.Millisecond)
	switch m.rng.IntN(9) {
	case 0, 1:
		m.put(protocol.OpAcquire)
	case 2, 3:
		m.put(protocol.OpRelease)
	case 4:
		m.put(protocol.OpKeep)
	case 5:
		m.marks.Written.Store(m.upTo(m.marks.Written.Load(), m.end))
	case 6:
		m.marks.Committed.Store(m.upTo(m.marks.Committed.Load(), m.marks.Written.Load()))
	default:
		m.send()
	}
}

func (m *model) upTo(low, high uint64) uint64 { return low + m.rng.Uint64N(high-low+1) }

// put adds an answer. Its position need not be the latest, because it may come from any shard.
func (m *model) put(op protocol.Op) {
	m.count++
	m.end++
	a := answer{op: op, key: fmt.Sprint("k", m.count), token: m.count, pos: m.end - m.upTo(0, min(3, m.end)), made: m.now}
	isDelayed := op == protocol.OpAcquire && m.rng.IntN(4) == 0
	if isDelayed {
		a.made -= locktable.Time(5 * time.Millisecond)
	} else {
		m.lastRead = m.now
	}
	a.read = m.lastRead
	if op == protocol.OpRelease && len(m.pending) > 0 && m.rng.IntN(4) == 0 {
		a.token = m.pending[m.rng.IntN(len(m.pending))].token
	}
	var taken bool
	if op == protocol.OpAcquire {
		a.isNew = m.rng.IntN(5) > 0
		e := locktable.Effect{Kind: locktable.Granted, Key: []byte(a.key), Token: a.token, Lease: testLease, Repeat: !a.isNew}
		taken = m.box.PutGrant(&e, a.pos, a.made, a.read, false)
	} else {
		lines := m.box.OpenForChange(a.pos, &protocol.Request{Op: op, Token: a.token}, 0, a.read)
		taken = m.box.Put(fmt.Appendf(lines, "%c %s %d\n", op, a.key, a.token))
	}
	if taken == m.box.Closed {
		m.t.Fatalf("the outbox is closed: %t, and has taken %+v: %t", m.box.Closed, a, taken)
	}
	if taken {
		m.pending = append(m.pending, a)
	}
}

func (m *model) writeSuffices(a answer) bool {
	return m.durability == contract.Disk && a.op == protocol.OpRelease
}

func (m *model) isUnsafe(a answer) bool {
	if m.writeSuffices(a) {
		return a.pos > m.marks.Written.Load()
	}
	return m.durability.AnswersWait() && a.pos > m.marks.Committed.Load()
}

func (m *model) send() {
	mustEmpty := !m.box.Closed && !slices.ContainsFunc(m.pending, m.isUnsafe)
	batch := m.box.Take(m.box.Ready())
	var newGrants []string
	for line := range bytes.Lines(batch.Lines) {
		a := m.leave(bytes.TrimSuffix(line, []byte("\n")))
		if a.isNew {
			newGrants = append(newGrants, a.key)
		}
	}
	m.wantUndone(batch, 0, newGrants)
	m.wantUndone(batch, len(batch.Lines), nil)
	m.box.Reuse(batch)
	if mustEmpty && len(m.pending) > 0 {
		m.t.Fatalf("all answers are safe, but these stay: %+v", m.pending)
	}
	if m.box.Empty() != (len(m.pending) == 0) {
		m.t.Fatalf("Empty is %t with %+v", m.box.Empty(), m.pending)
	}
}

// leave checks a line that has left, and returns its answer.
func (m *model) leave(line []byte) answer {
	key := string(bytes.Fields(line)[1])
	at := slices.IndexFunc(m.pending, func(a answer) bool { return a.key == key })
	if at < 0 {
		m.t.Fatalf("%q leaves, and is not pending", line)
	}
	a := m.pending[at]
	if m.isUnsafe(a) {
		m.t.Fatalf("%+v leaves before its change is safe", a)
	}
	for _, earlier := range m.pending[:at] {
		mayPass := m.writeSuffices(a) && earlier.isNew && earlier.token != a.token
		if !mayPass {
			m.t.Fatalf("%+v passes %+v", a, earlier)
		}
		m.passes++
	}
	m.pending = slices.Delete(m.pending, at, at+1)
	m.answeredRead = max(m.answeredRead, a.read)
	if a.op == protocol.OpAcquire {
		m.checkGrant(line, a)
	}
	return a
}

// checkGrant counts the lease from the latest request that was answered before the grant, as a client may.
func (m *model) checkGrant(line []byte, a answer) {
	left := testLease - time.Duration(max(0, m.answeredRead-a.made))
	want := protocol.AppendGrant(nil, []byte(a.key), a.token, left)
	if string(line)+"\n" != string(want) {
		m.t.Fatalf("%q leaves, want %q", line, want)
	}
}

func (m *model) wantUndone(b Batch, sent int, want []string) {
	var got []string
	for key, g := range b.Unsent(sent) {
		if string(key) != fmt.Sprint("k", g.Token) {
			m.t.Fatalf("the grant %d has the key %q", g.Token, key)
		}
		got = append(got, string(key))
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("%q are to be undone, want %q", got, want)
	}
}

// finish ends the connection in one of the three ways. What the outbox keeps must leave once all is committed.
func (m *model) finish() {
	var newGrants []string
	for _, a := range m.pending {
		if a.isNew {
			newGrants = append(newGrants, a.key)
		}
	}
	switch m.rng.IntN(3) {
	case 0:
		m.wantUndone(m.box.Stop(), 0, newGrants)
		m.pending = slices.DeleteFunc(m.pending, func(a answer) bool { return a.isNew })
	case 1:
		m.wantUndone(m.box.Discard(), 0, newGrants)
		m.pending = nil
	default:
		waits := slices.ContainsFunc(m.pending, m.isUnsafe)
		abandoned := m.box.Abandon()
		if abandoned != waits {
			m.t.Fatalf("Abandon reports %t with %+v", abandoned, m.pending)
		}
		if abandoned {
			m.pending = nil
		}
	}
	for range 10 {
		m.step()
	}
	m.marks.Written.Store(m.end)
	m.marks.Committed.Store(m.end)
	m.send()
	if len(m.pending) > 0 {
		m.t.Fatalf("all is committed, but these stay: %+v", m.pending)
	}
}

// Without a bound, a disk that hangs would let the postponed grants grow where no limit on the buffer sees them.
func TestPostponedGrantsAreBounded(t *testing.T) {
	m := newModel(t, contract.Disk, 0)
	grant := locktable.Effect{Kind: locktable.Granted, Key: []byte("k"), Token: 1, Lease: testLease}
	for range mostPostponed {
		m.box.PutGrant(&grant, 1, 0, 0, false)
	}
	if m.box.Size() != 0 {
		t.Errorf("the buffer has %d bytes before the bound", m.box.Size())
	}
	m.box.PutGrant(&grant, 1, 0, 0, false)
	want := (mostPostponed + 1) * len("A k 1 60\n")
	if m.box.Size() != want {
		t.Errorf("the buffer has %d bytes after the bound, want %d", m.box.Size(), want)
	}
}
