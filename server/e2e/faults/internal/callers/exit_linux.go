package callers

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/relay"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
	"github.com/stile-lock/stile/server/e2e/internal/holder"
)

// StuckCaller is the name of the caller whose holders are killed, or have their locks broken softly.
const StuckCaller = "go-stuck"

// Stuck runs processes with free_after_exit, breaks locks softly, and asks for all those keys as a rival.
type Stuck struct {
	*Target
	secretFile string
	client     *client.Client
	living     []tiedHolder // oldest first
	turn       int
}

// tiedHolder is a process with free_after_exit.
type tiedHolder struct {
	*holder.Process
	grant *judge.Grant
}

// OpenStuck connects the rival.
func OpenStuck(ctx context.Context, t *Target, secretFile string) (*Stuck, error) {
	c, err := t.dialClient(ctx, StuckCaller)
	if err != nil {
		return nil, err
	}
	return &Stuck{Target: t, client: c, secretFile: secretFile}, nil
}

// Close kills the holders. The workers must have ended.
func (s *Stuck) Close() {
	for _, h := range s.living {
		h.kill()
	}
	_ = s.client.Close() // it never fails
}

// Workers returns the caller's activities.
func (s *Stuck) Workers() (workers []Worker) {
	for _, a := range []Activity{{"killed holder", s.killedHolder}, {"living holder", s.livingHolder}, {"soft break", s.softBreak}} {
		workers = append(workers, Worker{Caller: StuckCaller, Pause: 500 * time.Millisecond, Activities: []Activity{a}})
	}
	return workers
}

// holderAddrs returns the addresses for a new holder. There are none if it needs a standby, and no node is one.
func (s *Stuck) holderAddrs(random *rand.Rand) (addrs []string) {
	if !s.LifelinesThroughStandby {
		for _, n := range s.Nodes {
			addrs = append(addrs, n.Direct)
		}
		return addrs
	}
	for _, i := range random.Perm(len(s.Nodes)) {
		if isStandby(s.Nodes[i]) {
			return []string{s.Nodes[i].Direct}
		}
	}
	return nil
}

func isStandby(n Node) bool {
	response, err := adminClient.Get("http://" + n.Admin + "/status")
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	var status rig.Status
	err = json.NewDecoder(response.Body).Decode(&status)
	return err == nil && status.Cluster.Role == "standby"
}

func (s *Stuck) start(ctx context.Context, kind string, addrs []string) (tiedHolder, error) {
	if len(addrs) == 0 {
		return tiedHolder{}, errors.New("no node is a standby")
	}
	g := &judge.Grant{Caller: StuckCaller, Key: s.unique("new/" + strings.ReplaceAll(kind, " ", "-")), Asked: time.Now(), Tied: true}
	p, err := holder.Start(ctx, g.Key, s.environment(StuckCaller, s.secretFile, addrs)...)
	if err == nil {
		g.Token, g.Got, g.LeaseEnd = p.Token, time.Now(), g.Asked.Add(holder.Lease)
		s.Record.AddGrant(g)
	}
	return tiedHolder{p, g}, err
}

// kill is the holder's release.
func (h tiedHolder) kill() {
	h.grant.ReleaseSent = time.Now()
	h.Kill()
}

// briefly is a rival's wait for a key that it must not get.
const briefly = 50 * time.Millisecond

// soon is a wait for what a fault may prevent. A longer one would delay the roll call after the fault.
const soon = 500 * time.Millisecond

// rivalGets asks for a key, and records a grant for the checker.
func (s *Stuck) rivalGets(ctx context.Context, key string, wait time.Duration) bool {
	g := &judge.Grant{Caller: StuckCaller, Key: key}
	lock, err := s.acquire(ctx, g, wait)
	if err != nil {
		return false
	}
	g.ReleaseSent = time.Now()
	_ = lock.Release(ctx) // no caller needs the key again
	return true
}

func (s *Stuck) acquire(ctx context.Context, g *judge.Grant, wait time.Duration) (*client.Lock, error) {
	g.Asked = time.Now()
	lock, err := s.client.Acquire(ctx, g.Key, client.Wait(wait), client.Lease(onceLease))
	if err == nil {
		g.Token, g.Got, g.LeaseEnd = lock.Token(), time.Now(), g.Asked.Add(onceLease)
		s.Record.AddGrant(g)
	}
	return lock, err
}

// killedHolder succeeds if the key passes on. A fault may prevent that, so only a roll call demands it.
func (s *Stuck) killedHolder(ctx context.Context, random *rand.Rand) bool {
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	addrs := s.holderAddrs(random)
	h, err := s.start(ctx, "killed", addrs)
	if err != nil {
		return false
	}
	opening, stop := context.WithTimeout(ctx, soon)
	defer stop()
	_ = h.Await(opening, holder.Accepted, len(addrs)) // a node may be down
	s.rivalGets(ctx, h.grant.Key, briefly)
	h.kill()
	return s.rivalGets(ctx, h.grant.Key, soon)
}

const (
	paused  = "paused"
	proxied = "proxied"
)

var livingKinds = []string{paused, holder.Fork, holder.Close, holder.DetachAndExit, proxied}

// livingHolder replaces the oldest holder. So each fault meets one holder of each kind.
func (s *Stuck) livingHolder(ctx context.Context, random *rand.Rand) bool {
	ctx, endProxies := context.WithTimeout(ctx, retryFor)
	defer endProxies()
	if len(s.living) > len(livingKinds) {
		s.rivalGets(ctx, s.living[0].grant.Key, briefly)
		s.living[0].kill()
		s.living = slices.Delete(s.living, 0, 1)
	}
	kind, addrs, verdict := livingKinds[s.turn%len(livingKinds)], s.holderAddrs(random), holder.Accepted
	if kind == proxied {
		verdict = holder.Refused
		for i, node := range addrs {
			proxy, err := relay.Start(relay.Config{Targets: []string{node}})
			if err != nil {
				return false
			}
			context.AfterFunc(ctx, proxy.Close)
			addrs[i] = proxy.Addr
		}
	}
	h, err := s.start(ctx, kind, addrs)
	if err != nil {
		return false
	}
	s.living = append(s.living, h)
	err = h.Await(ctx, verdict, 1)
	switch {
	case err != nil, kind == proxied:
	case kind == paused:
		err = h.Signal(syscall.SIGSTOP)
	default:
		err = h.Do(ctx, kind)
	}
	if err == nil {
		s.turn++ // a kind that never works fails the roll call
	}
	return err == nil
}
