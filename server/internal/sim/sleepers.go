package sim

import (
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Sleepers are locks and records that nobody renews, on keys that nobody else asks for. A renewal would hide
// their loss, and a rival would excuse it.

const (
	sleeperMark  = "sleeper"
	mostSleepers = 4
	sleeperPool  = sleeperMark + "s" // a semaphore with two permits
)

func isSleeper(key string) bool { return strings.HasPrefix(key, sleeperMark) }

// addSleepers takes one sleeper after the other, until the faults are over. A run with a limit on held locks has none,
// as its clients would get no lock.
func (s *Sim) addSleepers() {
	if s.quiet || s.plan.quorum || s.plan.limits.held > 0 || len(s.sleepers) == mostSleepers {
		return
	}
	s.after(s.between(0, 3*time.Second), s.addSleepers)
	n := s.victim()
	if n.proc == nil || n.proc.paused || n.proc.mode != contract.Serve {
		return
	}
	key := sleeperMark + strconv.Itoa(len(s.sleepers))
	s.sleepers = append(s.sleepers, key)
	s.count("sleepers")
	lease := pick(s, 10*time.Second, time.Hour)
	n.ask(request{op: protocol.OpAcquire, key: key, nonce: pick(s, "", key), wait: protocol.NoQueue, lease: lease})
	holders := n.proc.shardOf(key).admit.Table.Holders([]byte(key), 1)
	if len(holders) > 0 && s.chance(0.3) {
		token := holders[0].Token
		n.ask(request{op: protocol.OpFinish, key: key, token: token, lease: lease, value: recordOf(token)})
	}
}

// turnPermit keeps one permit of a semaphore asleep, while the other passes from holder to holder. Each of those shortens
// its long lease, so a node that misses the renewal takes the permit for held.
func (s *Sim) turnPermit() {
	if s.quiet || s.plan.quorum || s.plan.limits.held > 0 {
		return
	}
	s.after(s.between(0, time.Second), s.turnPermit)
	n := s.victim()
	if n.proc == nil || n.proc.paused || n.proc.mode != contract.Serve {
		return
	}
	holders := n.proc.shardOf(sleeperPool).admit.Table.Holders([]byte(sleeperPool), 2)
	if len(holders) == 2 {
		n.ask(request{op: protocol.OpKeep, key: sleeperPool, token: holders[1].Token, lease: 50 * time.Millisecond})
		return
	}
	nonce := pick(s, "", sleeperPool+strconv.Itoa(len(s.requests)))
	n.ask(request{op: protocol.OpAcquire, key: sleeperPool, nonce: nonce, share: 2, wait: protocol.NoQueue, lease: time.Hour})
}

// breakSleepers frees the sleepers' keys in a cluster that is at rest. It returns one that was still held.
func (s *Sim) breakSleepers() (problem string) {
	for _, n := range s.alive() {
		for _, key := range append([]string{sleeperPool}, s.sleepers...) {
			sh := n.proc.shardOf(key)
			for _, h := range sh.admit.Table.Holders([]byte(key), 1) {
				problem = key + " is held at " + address(n.id)
				s.breakLock(sh, []byte(key), h.Token) // only a node that serves does it
			}
		}
	}
	return problem
}
