package workload

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

const (
	// takenAtOnce is small, so that a slow node goes on answering its peers while the holder takes its first keys.
	takenAtOnce = 100
	// steadyEvery is the pause between two keys of takeSteadily.
	steadyEvery = 15 * time.Millisecond
	// eachWay is how many keys a call of Change takes in each way.
	eachWay = 4
	// brief is a lease or a wait that is meant to end during a call of Change.
	brief = 200 * time.Millisecond
	// short is a lease that is replaced at once. Its old timer must not end the lease after it.
	short = time.Second
	// medium is a lease that lasts until the next call of Change, which renews it.
	medium = 4 * time.Second
	// long stands for a lease that is drawn for each key, and is meant to outlast the scenario.
	long = time.Duration(-1)
)

// holder is the client that holds keys for long.
type holder struct {
	held  holdings
	free  []lock // that it has released
	renew []lock // with the lease medium
	keys  int    // how many it has named

	contested []lock // that it has asked several nodes for, since the partitions began
}

// takeOldest removes a few of the holder's oldest locks, and returns them. At a limit of the target they may be many.
func (l *Workload) takeOldest(few int) []lock {
	if l.limited.Load() {
		l.holder.held.limitReached()
	}
	return l.holder.held.takeOldest(few)
}

// lock is a grant, with the acquire that it answers.
type lock struct {
	history.Request
	token uint64
}

// acquires returns requests for new keys, which don't queue.
func (l *Workload) acquires(name string, count int, lease time.Duration) (requests []history.Request) {
	for range count {
		l.holder.keys++
		requests = append(requests, l.acquire(fmt.Sprintf("%s/%d", name, l.holder.keys), lease))
	}
	return requests
}

func (l *Workload) acquire(name string, lease time.Duration) history.Request {
	key := l.key(name)
	if lease == long {
		lease = l.longLease(key)
	}
	return history.Request{Op: 'A', Key: key, Wait: protocol.NoQueue, Lease: lease}
}

// described gives acquires a nonce and a value, where the target has them.
func (l *Workload) described(requests []history.Request) []history.Request {
	for i, r := range requests {
		requests[i].Nonce = l.nonce(r.Key)
		requests[i].Value = l.value(r.Key)
	}
	return requests
}

// take sends acquires over one of the connections, and returns the grants.
func (l *Workload) take(connection int, requests []history.Request) []lock {
	return granted(requests, l.askAll(&l.slots[connection], requests))
}

func granted(requests []history.Request, answers []history.Answer) (locks []lock) {
	for i, a := range answers {
		if a.Op == 'A' {
			locks = append(locks, lock{requests[i], a.Token})
		}
	}
	return locks
}

// again returns acquires of the same keys with another wait, and the long lease.
func (l *Workload) again(locks []lock, wait time.Duration) (requests []history.Request) {
	for _, k := range locks {
		requests = append(requests, history.Request{Op: 'A', Key: k.Key, Wait: wait, Lease: l.longLease(k.Key), Share: k.Share})
	}
	return requests
}

// takeOver takes keys from their first holders, with a value. These holders go on as if they still had their locks.
func (l *Workload) takeOver(first []lock, wait time.Duration) []lock {
	requests := l.again(first, wait)
	for i, r := range requests {
		requests[i].Value = l.value("second " + strings.TrimPrefix(r.Key, l.w.Prefix))
	}
	second := l.take(1, requests)
	l.sendLate(&l.slots[0], first)
	return second
}

// requestsFor returns an R for each lock, or a K with the long lease.
func (l *Workload) requestsFor(op protocol.Op, locks []lock) (requests []history.Request) {
	for _, k := range locks {
		requests = append(requests, history.Request{Op: op, Key: k.Key, Token: k.token, Lease: l.longLease(k.Key)})
	}
	return requests
}

// tell sends the requests for the locks, and returns the locks.
func (l *Workload) tell(op protocol.Op, locks []lock) []lock {
	l.askAll(&l.slots[0], l.requestsFor(op, locks))
	return locks
}

// takeMany takes the holder's first keys. At a limit of the target it gives half of them back, for the other clients.
func (l *Workload) takeMany() {
	h := &l.holder
	for left := l.Keys; left > 0 && !l.limited.Load() && l.sleep(suite.ProbeEvery); left -= takenAtOnce {
		h.held.add(l.take(0, l.acquires("held", min(left, takenAtOnce), long))...)
	}
	l.tell('R', l.takeOldest(0))
	l.w.Note("", "%d keys are held", len(h.held.locks))
}

// takeSteadily takes one key after the other. It releases every fourth, and leaves every second to the renewers. So there
// are lasting changes also in the short times in which the nodes copy, hand off or merge their tables.
func (l *Workload) takeSteadily() {
	for i := 0; l.rest(steadyEvery); i++ {
		lease := long
		if i%2 == 1 && l.hasRoomForDue() {
			lease = medium
		}
		request := l.acquire(fmt.Sprintf("steady/%d", i), lease)
		answer := l.ask(&l.slots[0], request)
		k := lock{request, answer.Token}
		switch {
		case answer.Op != 'A':
		case i%4 == 0:
			l.tell('R', []lock{k})
		case lease == medium:
			l.renewLater(k)
		default:
			l.holdSteadily(k)
		}
		l.mu.Lock()
		if answer.Op == 'A' {
			l.steady = append(l.steady, k)
		}
		if isLimit(answer.Code) {
			l.steadilyHeld.limitReached()
		}
		tooMany := l.steadilyHeld.takeOldest(0)
		l.mu.Unlock()
		l.tell('R', tooMany)
	}
}

// holdSteadily keeps a lock of takeSteadily. No renewal of it may be on its way, because a release could overtake it.
func (l *Workload) holdSteadily(k lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.steadilyHeld.add(k)
}

// Change has the holder release some of its oldest keys, and get new keys in each way that a lock can come about.
func (l *Workload) Change() {
	h := &l.holder
	var changing sync.WaitGroup
	var mu sync.Mutex
	change := func(list *[]lock, do func() []lock) {
		changing.Go(func() {
			locks := do()
			mu.Lock()
			defer mu.Unlock()
			*list = append(*list, locks...)
		})
	}
	newKeys := func(list *[]lock, name string, lease time.Duration, way func([]history.Request) []lock) {
		requests := l.acquires(name, eachWay, lease)
		change(list, func() []lock { return way(requests) })
	}
	oldest, due := l.takeOldest(eachWay), h.renew
	h.renew = nil
	held := &h.held.locks

	change(&h.free, func() []lock { return l.tell('R', oldest) })
	newKeys(&h.free, "abandoned", long, l.abandon)
	newKeys(held, "direct", long, func(r []history.Request) []lock { return l.take(0, l.described(r)) })
	newKeys(held, "after-release", short, l.takeAfterRelease)
	newKeys(held, "after-expiry", brief, l.takeAfterExpiry)
	newKeys(held, "taken-again", short, l.takeAgain)
	if l.w.Target.Has["keep"] {
		newKeys(held, "renewed", short, func(r []history.Request) []lock { return l.tell('K', l.take(0, r)) })
		newKeys(&h.renew, "renewed-later", medium, func(r []history.Request) []lock { return l.take(0, r) })
		change(held, func() []lock { return l.tell('K', due) })
	}
	if l.w.Target.Has["share"] {
		newKeys(held, "permits", long, l.takePermits)
	}
	changing.Wait()
	h.free = append(h.free, l.tell('R', l.takeOldest(0))...)
}

// abandon releases keys after a waiter has given up, so that they must be free.
func (l *Workload) abandon(requests []history.Request) []lock {
	first := l.take(0, requests)
	second := l.take(1, l.again(first, brief))
	return l.tell('R', append(first, second...))
}

// takeAfterRelease waits for keys that their holder releases.
func (l *Workload) takeAfterRelease(requests []history.Request) []lock {
	first := l.take(0, l.described(requests))
	var releasing sync.WaitGroup
	defer releasing.Wait()
	releasing.Go(func() {
		l.sleep(suite.Settle)
		l.tell('R', first)
	})
	return l.takeOver(first, 2*short)
}

// takeAfterExpiry waits for keys whose leases expire.
func (l *Workload) takeAfterExpiry(requests []history.Request) []lock {
	first := l.take(0, l.described(requests))
	return l.takeOver(first, 2*short)
}

// takeAgain takes keys that were released a moment ago.
func (l *Workload) takeAgain(requests []history.Request) []lock {
	first := l.take(0, l.described(requests))
	l.tell('R', first)
	return l.takeOver(first, protocol.NoQueue)
}

// takePermits takes both permits of semaphores.
func (l *Workload) takePermits(requests []history.Request) []lock {
	for i := range requests {
		requests[i].Share = 2
	}
	first := l.take(0, requests)
	return append(first, l.take(1, requests)...)
}

// Verify has another client try each key that is held or was released, and releases what that client gets. It also asks
// for the nonces and the values. Check judges the answers.
func (l *Workload) Verify() {
	h := &l.holder
	var looks []history.Request
	for _, k := range h.held.locks {
		if k.Nonce != "" {
			repeat := k.Request
			repeat.Token = k.token
			looks = append(looks, repeat)
		}
		if k.Value != "" {
			looks = append(looks, history.Request{Op: 'W', Key: k.Key, Token: k.token, Value: k.Value})
		}
	}
	l.mu.Lock()
	tries := l.again(slices.Concat(h.held.locks, h.renew, h.free, l.steady), protocol.NoQueue)
	l.mu.Unlock()
	// The released keys must not fill the target, because no-room would hide that a later key is free.
	for some := range slices.Chunk(tries, atOnce) {
		l.tell('R', l.take(1, some))
	}
	l.askAll(&l.slots[0], looks)
}

func (l *Workload) releaseHeld() {
	l.tell('R', slices.Concat(l.holder.held.locks, l.holder.renew))
	l.holder.held.locks, l.holder.renew = nil, nil
}
