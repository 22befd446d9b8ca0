package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsOfOneProcessBeyondMaxWaitingGetTheirTurn(t *testing.T) {
	t.Parallel()
	withAccounts(t, "a: {secret-file: a, keys: k, max-waiting: 5}", func(n *Node, as func(string) *talk) {
		holder, tasks, gone := as("a"), as("a"), as("a")
		holder.want("A k 0 60", "A k 1")
		gone.say("A k 0 60")
		tasks.say(strings.Repeat("A k 8 60\n", 50) + "A k soon 60")
		gone.say("A k 0 60")
		_ = gone.nc.Close()
		synctest.Wait()
		for token := 1; token <= 20; token++ {
			if waiting := n.Status().Waiting; waiting > 5 {
				t.Fatalf("%d wait", waiting)
			}
			holder.want(fmt.Sprint("R k ", token), "R k")
			tasks.wantNext(fmt.Sprint("A k ", token+1))
		}
		began := time.Now()
		for range 30 {
			tasks.wantNext("T k")
		}
		tasks.wantNext("E A k bad-request")
		a := n.accounts.Named("a")
		if time.Since(began) != 8*time.Second || a.Waiting.Load()+a.Deferred.Load() != 0 || a.OverQuota.Load() != 0 {
			t.Errorf("after %v: %d wait, %d are deferred, %d were refused", time.Since(began), a.Waiting.Load(), a.Deferred.Load(), a.OverQuota.Load())
		}
	})
}

func TestAnAccountCanNotHoardRequestsBehindAWaiter(t *testing.T) {
	t.Parallel()
	withAccounts(t, "busy: {secret-file: busy, keys: k, max-waiting: 5}\ncalm: {secret-file: calm, keys: k}", func(n *Node, as func(string) *talk) {
		calm, busy := as("calm"), n.accounts.Named("busy")
		calm.want("A k 0 60", "A k 1")
		var all []*talk
		for range 5 {
			all = append(all, as("busy"))
			all[len(all)-1].say("A k 0 60")
		}
		calm.say("A k 0 60")
		for _, c := range all {
			c.say(strings.Repeat("A k 0 60\n", 1000))
			if kept := busy.Waiting.Load() + busy.Deferred.Load(); kept > 5+4096 {
				t.Fatalf("the node keeps %d acquires", kept)
			}
		}
		all[4].wantNext("E A k over-quota account busy has max-waiting (5)")
		for _, c := range all {
			_ = c.nc.Close()
		}
		time.Sleep(3 * time.Second)
		as("calm").want("R k 1", "R k 1")
		calm.wantNext("A k 2")
	})
}
