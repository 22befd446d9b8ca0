package clusterloop

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// Priority drives a member of package cluster that has its lock table only in memory.
type Priority struct {
	Saved *cluster.Saved // the table to start with; nil: there is none

	loop   *Loop
	member *cluster.Member
}

func (d *Priority) newMember(env environment, now time.Duration) (contract.Member, error) {
	return d.newMemberWith(env.loop.memberConfig(), env, now)
}

// newMemberWith fails if the saved table can't be read.
func (d *Priority) newMemberWith(cfg cluster.Config, env environment, now time.Duration) (contract.Member, error) {
	d.loop = env.loop
	d.member = cluster.New(cfg, priorityEnvironment{env, d}, env, now)
	if d.Saved == nil {
		return d.member, nil
	}
	return d.member, d.member.Restore(d.Saved, d.loop.cfg.Clock, onAllCores)
}

func (d *Priority) writeFiles()            {}
func (d *Priority) kick()                  { d.member.KickAll() }
func (d *Priority) tick(now time.Duration) { d.member.Tick(now) }
func (d *Priority) passOn()                { d.loop.node.SetSplit(d.member.MayBeSplit()) }
func (d *Priority) problems() []string     { return nil }

func (d *Priority) introduce(e transport.Event)   { d.member.IntroduceStanding(e.Peer, e.Stores) }
func (d *Priority) shutOut(now time.Duration)     { d.member.ShutOut(now) }
func (d *Priority) activeReaches(peer uint8) bool { return d.member.ActiveReaches(peer) }

func (d *Priority) overrun(now time.Duration, peer uint8, stream uint64) {
	d.member.Overrun(now, peer, stream)
}

// priorityEnvironment is the cluster.Environment of a node.
type priorityEnvironment struct {
	environment
	driver *Priority
}

// StoreEpoch writes in a goroutine, so that a slow disk does not delay heartbeats.
func (env priorityEnvironment) StoreEpoch(e replication.Epoch) {
	go func() {
		err := env.loop.cfg.Store.Remember(context.Background(), fencing.Pair(e))
		env.loop.post(func(now time.Duration) { env.driver.member.StoredEpoch(now, e, err) })
	}()
}

// ErrForeignTable ends a node whose stored table belongs to another installation.
var ErrForeignTable = errors.New("the stored lock table is foreign")

// FailForeign adds the advice, as only the loop knows the state directory.
func (env priorityEnvironment) FailForeign(reason string) {
	const text = "%w: %s. The table in %s is unchanged. If --state-dir or --peers is wrong, correct it, here or on that node. " +
		"To join this cluster without the table's locks and records, run stiled --discard-log, and start the node again"
	env.loop.failWith(fmt.Errorf(text, ErrForeignTable, reason, env.loop.cfg.StateDir))
}
