// Package judge is the checker of the fault test. It compares what callers saw with
// docs/guarantees.md, and the nodes' history and audit logs with what the callers saw.
//
// A busy machine must not cause a finding. So only the rules of liveness.go say that something
// was quick. A time is either taken before a request is sent or after its answer is read, and each
// rule uses the one that favours the server.
package judge

import (
	"fmt"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Mode is the value of --replication.
type Mode string

// The modes.
const (
	Async  Mode = "async"
	Sync   Mode = "sync"
	Quorum Mode = "quorum"
)

// Record is all that was observed in one run. Its methods may be called concurrently, except Judge.
type Record struct {
	Mode  Mode
	Nodes int // how many the cluster has
	// Clients has, for some callers, a text that their client name must contain. The names of the
	// other callers must only be the same each time, and no other caller's.
	Clients map[string]string
	// Calls are those of a rig.Load, on keys that no other caller uses.
	Calls []rig.Op

	mu       sync.Mutex
	grants   []*Grant
	looks    []Look
	onces    []Once
	resumes  []Resume
	lines    []Line
	listings [][]Line
	holders  []Holder
	windows  []Window
	terms    []Term
	copies   []Copy
	reported []Finding

	standstills []Span
}

// Grant is a lock that a caller got. The caller updates it until the run ends.
type Grant struct {
	Caller  string // also the name of its account
	Key     string
	Token   uint64 // 0 if the caller is not told
	Value   string
	Permits int           // of a semaphore; 0 for a lock
	Lease   time.Duration // of an abandoned grant

	Asked       time.Time // before the first request
	Got         time.Time // after the answer
	Renewed     time.Time // after the answer to the last renewal, or to the request that made it a record
	LeaseEnd    time.Time // the earliest end of the lease
	ReleaseSent time.Time // before the first copy of the release
	Released    time.Time // after an answer that confirms the release
	Refused     time.Time // after a not-held that no earlier copy of a release explains

	Record      bool // its holder makes it a record
	Cancelled   bool // its release is a cancel, which also succeeds after the lease
	Abandoned   bool // nothing will release it
	Uncounted   bool // the caller can't count the lease, and relies on the answer being recent
	HeldAtAStop bool // all nodes were stopped gracefully while it was held

	Tied         bool // its holder has free_after_exit; ReleaseSent is before the holder is killed
	SoftlyBroken bool // an operator may have broken it softly
}

// rounding covers the milliseconds that the wire and the clients cut off a lease.
const rounding = 10 * time.Millisecond

// until is the end of the time in which the caller could count on the grant.
func (g *Grant) until() time.Time {
	end := g.LeaseEnd.Add(-rounding)
	for _, t := range []time.Time{g.ReleaseSent, g.Refused} {
		if !t.IsZero() && t.Before(end) {
			end = t
		}
	}
	return end
}

func (g *Grant) String() string {
	return fmt.Sprintf("%s's grant %d of %s (asked %s, got %s, held until %s)",
		g.Caller, g.Token, g.Key, Clock(g.Asked), Clock(g.Got), Clock(g.until()))
}

// Look is an answer to the question who holds a key.
type Look struct {
	Caller     string
	Key        string
	Token      uint64 // 0: the key is free
	Value      string
	Sent, Done time.Time
	Node       string // that answered, if the caller knows it
}

func (l Look) String() string {
	text := fmt.Sprintf("%s was told between %s and %s that %s has the holder %d", l.Caller, Clock(l.Sent), Clock(l.Done), l.Key, l.Token)
	if l.Node != "" {
		text += " by " + l.Node
	}
	return text
}

// The results of a call of once.
const (
	Ran     = "ran"
	Skipped = "skipped"
	Busy    = "busy"
	Failed  = "failed" // the job may have run
)

// Once is a call of once.
type Once struct {
	Caller        string
	Key           string
	Period, Lease time.Duration
	Asked, Done   time.Time
	Result        string
}

func (o Once) String() string {
	return fmt.Sprintf("%s's once of %s (%s to %s, %s)", o.Caller, o.Key, Clock(o.Asked), Clock(o.Done), o.Result)
}

// The sources of a Line.
const (
	AuditLog = "audit log"
	History  = "history"
)

// Line is a line of an audit log, or an entry of /history.
type Line struct {
	Event     string `json:"event"`
	Key       string `json:"key"`
	Token     uint64 `json:"token,string"`
	Value     string `json:"value"`
	Account   string `json:"account"`
	Client    string `json:"client"`
	Ended     string `json:"ended"`
	Uncertain bool   `json:"uncertain"`

	Node   int       `json:"-"`
	Source string    `json:"-"`
	Seen   time.Time `json:"-"` // after the test has read it; the node's own time may be an estimate
}

func (l Line) String() string {
	return fmt.Sprintf("node %d's %s has, by %s, %s %d of %s, ended %q", l.Node, l.Source, Clock(l.Seen), l.Event, l.Token, l.Key, l.Ended)
}

// Holder is an entry of /keys or of `stile keys`.
type Holder struct {
	Source          string
	Token           uint64
	Account, Client string
	Seen            time.Time
}

// Clock formats a time as the nodes' logs do.
func Clock(t time.Time) string { return t.Format("15:04:05.000") }

func add[T any](r *Record, list *[]T, items ...T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, items...)
}

// AddGrant records a grant.
func (r *Record) AddGrant(g *Grant) { add(r, &r.grants, g) }

// AddLook records who was said to hold a key.
func (r *Record) AddLook(l Look) { add(r, &r.looks, l) }

// AddOnce records a call of once.
func (r *Record) AddOnce(o Once) { add(r, &r.onces, o) }

// AddLine records a line of an audit log.
func (r *Record) AddLine(l Line) { add(r, &r.lines, l) }

// AddHistory records one answer of /history.
func (r *Record) AddHistory(lines []Line) { add(r, &r.listings, lines) }

// AddHolder records an entry of a list of keys.
func (r *Record) AddHolder(h Holder) { add(r, &r.holders, h) }

// AddWindow records what happened to the cluster.
func (r *Record) AddWindow(w Window) { add(r, &r.windows, w) }

// Report records what an observer can tell by itself, such as an answer that the protocol doesn't
// have. Judge decides whether the mode allows it.
func (r *Record) Report(rule Rule, caller string, from time.Time, format string, args ...any) {
	add(r, &r.reported, Finding{Rule: rule, Caller: caller, From: from, To: time.Now(), Text: fmt.Sprintf(format, args...)})
}

// Summary says how much there is to judge.
func (r *Record) Summary() string {
	entries := 0
	for _, listing := range r.listings {
		entries += len(listing)
	}
	return fmt.Sprintf("%d grants, %d looks, %d calls of once, %d resumed locks, %d calls of the load, %d audit lines, %d history entries, %d listed holders, %d standstills",
		len(r.grants), len(r.looks), len(r.onces), len(r.resumes), len(r.Calls), len(r.lines), entries, len(r.holders), len(r.standstills))
}
