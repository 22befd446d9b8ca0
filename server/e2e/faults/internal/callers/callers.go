// Package callers uses a cluster through every way in, and records what it sees for package judge.
//
// All callers contend for the same few keys, so that a grant through one way in is judged against
// those through the others.
package callers

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// Node has the addresses of a node.
type Node struct {
	Addr  string // as it is advertised
	HTTP  string
	Admin string
	// Direct has no relay in front of it, so the node accepts lifelines there.
	Direct string
}

// Target is a cluster, and the record of what its callers see.
type Target struct {
	Nodes  []Node
	Record *judge.Record
	// Balancer, if set, is the only address that the client libraries may use.
	Balancer string
	// CA, if set, has issued the nodes' certificate, and all connections have TLS.
	CA *testca.CA
	// LifelinesThroughStandby: each holder with free_after_exit knows only the Direct address of one standby.
	LifelinesThroughStandby bool

	began  time.Time
	serial atomic.Int64
	canary atomic.Pointer[string]
}

// NewTarget returns a target without a canary.
func NewTarget(nodes []Node, record *judge.Record) *Target {
	t := &Target{Nodes: nodes, Record: record, began: time.Now()}
	t.SetCanary(lockKeys[0])
	return t
}

// SetCanary names a key that stays held through the next fault. Readers ask each node for it.
func (t *Target) SetCanary(key string) { t.canary.Store(&key) }

func (t *Target) addrs() (addrs []string) {
	for _, n := range t.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// reportOdd reports an answer that a healthy cluster never gives. A full disk explains some of them.
func (t *Target) reportOdd(caller string, from time.Time, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	rule := judge.OddAnswer
	if strings.Contains(text, "no-room") || strings.Contains(text, "queue-full") {
		rule = judge.NoSpace
	}
	t.Record.Report(rule, caller, from, "%s", text)
}

// unique returns a text that no other call has, for a key or a value.
func (t *Target) unique(prefix string) string { return fmt.Sprint(prefix, t.serial.Add(1)) }

// onceKey changes every few seconds, so that many jobs run although the period is long.
func (t *Target) onceKey() string { return fmt.Sprint("once/", int(time.Since(t.began).Seconds())/2) }

// Secret is the secret of a caller's account.
func Secret(caller string) string { return "the-secret-of-the-account-" + caller }

// Prefixes are those of all keys that callers use.
var Prefixes = []string{"lock/", "permits/", "once/", "new/", "canary/", "load/"}

var lockKeys = []string{"lock/0", "lock/1", "lock/2"}

const (
	permitsKey = "permits/0"
	permits    = 2

	// A grant whose answer is lost blocks its key for a lease, so leases are short.
	lease          = 2 * time.Second
	abandonedLease = 100 * time.Millisecond
	wait           = 2 * time.Second
	// lastingLease outlasts every run.
	lastingLease = time.Hour

	oncePeriod = 50 * time.Second
	onceLease  = 20 * time.Second

	// retryFor is how long the wire and HTTP send one request again.
	retryFor = 10 * time.Second
)

// newGrant prepares the grant of a contended key: of a lock, or now and then of a permit.
func (t *Target) newGrant(caller string, random *rand.Rand) *judge.Grant {
	g := &judge.Grant{Caller: caller, Key: pick(random, lockKeys), Value: t.unique(caller), Asked: time.Now()}
	if random.IntN(4) == 0 {
		g.Key = permitsKey
		g.Permits = permits
	}
	return g
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }

// twoKeys returns two contended keys, in any order.
func twoKeys(random *rand.Rand) []string {
	order := random.Perm(len(lockKeys))
	return []string{lockKeys[order[0]], lockKeys[order[1]]}
}

// work stands for what a holder does with its lock.
func work(random *rand.Rand) { time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond) }
