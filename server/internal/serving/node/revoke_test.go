package node

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// rotation is an active node in sync mode that accepts the secrets "new" and "old".
type rotation struct {
	t   *testing.T
	n   *Node
	log *replication.Log
}

func withRotation(t *testing.T, test func(r rotation)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		settings := with(func(c *config.Config) { c.Secrets = secrets.NewSet([]byte("new"), []byte("old")) })
		n := aloneNode(t, Config{Config: settings, Cluster: &Cluster{
			Durability: contract.Standbys, HoldFor: 2 * time.Second, Kick: func() {},
			Clock: func() time.Duration { return 0 }, PauseLimit: time.Hour,
		}})
		r := rotation{t, n, replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0)}
		n.Table().SetLog(r.log)
		n.Table().SetMode(contract.Serve, "")
		r.commit()
		test(r)
	})
}

func (r rotation) as(secret string) *talk {
	c := talkTo(r.t, r.n)
	c.want("H 1 me "+secret, "H 1 pipe "+ClusterProfiles+",value")
	return c
}

func (r rotation) commit() {
	r.n.Table().Committed(r.log.Pos())
	synctest.Wait()
}

func (r rotation) removeOld() {
	r.n.cfg.Secrets.Replace([][]byte{[]byte("new")})
	r.n.CloseRevoked()
	synctest.Wait()
}

func (c *talk) hearEnd() {
	c.t.Helper()
	_ = c.nc.SetReadDeadline(time.Now().Add(time.Minute))
	line, err := c.in.ReadString('\n')
	if !errors.Is(err, io.EOF) {
		c.t.Fatalf("received %q, %v; want the end of the connection", line, err)
	}
}

func TestOnlyConnectionsWithARemovedSecretAreClosed(t *testing.T) {
	withRotation(t, func(r rotation) {
		old, current, changed, silent := r.as("old"), r.as("new"), r.as("old"), talkTo(r.t, r.n)
		changed.ask("H 1 me new")
		r.n.CloseRevoked()
		old.want("P accepted", "P accepted")
		r.removeOld()
		old.hearEnd()
		time.Sleep(2 * revokedFor)
		for _, c := range []*talk{current, changed, silent} {
			c.want("P open", "P open")
		}
	})
}

func TestAReplacedSecretOfAnAccountClosesItsConnections(t *testing.T) {
	withAccounts(t, "a: {secret-file: old, keys: a/}\nb: {secret-file: b, keys: b/}", func(n *Node, as func(string) *talk) {
		old, other, root := as("old"), as("b"), as("root")
		setAccounts(t, n.accounts, "a: {secret-file: new, keys: a/}\nb: {secret-file: b, keys: b/}")
		old.hearEnd()
		other.want("P open", "P open")
		root.want("P open", "P open")
	})
}

func TestARevokedConnectionGetsTheGrantThatWaitsForTheDisk(t *testing.T) {
	withRotation(t, func(r rotation) {
		old, next := r.as("old"), r.as("new")
		old.say("A k 0 30 first")
		next.say("A k 0 30 second")
		r.removeOld()
		time.Sleep(lastAnswersWithin * 3 / 4)
		r.commit()
		old.hear("A k 1 30")
		old.hearEnd()
		next.hearNothing(time.Second)
	})
}

// The reattach grace must not begin before the client can see the close.
func TestARevokedWaiterKeepsItsPlaceWhileTheDiskStalls(t *testing.T) {
	withRotation(t, func(r rotation) {
		holder, old, next := r.as("new"), r.as("old"), r.as("new")
		holder.say("A k 0 30")
		r.commit()
		holder.hear("A k 1 30")
		old.say("A k 0 30 first")
		next.say("A k 0 30 second")
		old.say("K k 1 30")
		r.removeOld()
		old.hearEnd()
		again := r.as("new")
		again.say("A k 0 30 first")
		holder.say("R k 1")
		r.commit()
		next.hearNothing(time.Millisecond)
		again.hear("A k 2 30")
	})
}

func TestARevokedConnectionEndsAlthoughItsClientReadsSlowly(t *testing.T) {
	withRotation(t, func(r rotation) {
		old := r.as("old")
		old.say("P a-word-that-takes-long-to-read")
		r.removeOld()
		begin := time.Now()
		var err error
		for err == nil {
			time.Sleep(time.Second)
			_, err = old.nc.Read(make([]byte, 1))
		}
		if time.Since(begin) > revokedFor+time.Second {
			r.t.Errorf("the connection ended after %v", time.Since(begin))
		}
	})
}
