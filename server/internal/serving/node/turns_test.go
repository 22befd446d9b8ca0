package node

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stile-lock/stile/server/internal/core/connlimit"
)

// While nothing commits, floods add a bounded number of changes, and a light client gets in at once. Then the
// floods advance side by side.
func TestFloodsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := clusterNode(t)
		const floods, each = 8, 4000
		var sent [floods]chan struct{}
		for i := range sent {
			c := talkTo(t, n)
			var lines strings.Builder
			for k := range each {
				fmt.Fprintf(&lines, "A flood%d/%d -1 3600\n", i, k)
			}
			sent[i] = make(chan struct{})
			go func() { _, _ = io.Copy(io.Discard, c.in) }()
			go func() {
				_, _ = io.WriteString(c.nc, lines.String())
				close(sent[i])
			}()
		}
		synctest.Wait()
		flooded := log.Pos()
		if flooded < connlimit.MaxBacklog || flooded > connlimit.MaxBacklog+floods*connlimit.TurnLines {
			t.Fatalf("%d changes are uncommitted", flooded)
		}
		light := talkTo(t, n)
		light.say("A door -1 30")
		if synctest.Wait(); log.Pos() != flooded+1 {
			t.Fatalf("the light client has made %d changes", log.Pos()-flooded)
		}
		for log.Pos() < floods*each {
			committed := log.Pos()
			n.Table().Committed(committed)
			synctest.Wait()
			if ahead := log.Pos() - committed; ahead == 0 || ahead > connlimit.MaxBacklog+floods*connlimit.TurnLines {
				t.Fatalf("%d changes are uncommitted", ahead)
			}
		}
		n.Table().Committed(log.Pos())
		if answer, err := light.in.ReadString('\n'); !strings.HasPrefix(answer, "A door ") {
			t.Errorf("the light client got %q, %v", answer, err)
		}
	})
}
