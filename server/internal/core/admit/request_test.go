package admit

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// circumstances are all that can stand against a request.
type circumstances struct {
	line                 string
	mode                 contract.Mode
	atMaxHeld, atQuota   bool
	diskFull, memoryFull bool
	forbidden            bool
}

// want applies the rules in the order of the package's documentation.
func (c circumstances) want() string {
	op, full := protocol.Op(c.line[0]), c.diskFull || c.memoryFull
	changes := op != protocol.OpAcquire && op != protocol.OpWho
	waits := strings.Contains(c.line, "held")
	switch {
	case c.forbidden && (op != protocol.OpWho || c.mode == contract.Serve):
		return "forbidden account a has no right"
	case c.mode == contract.Redirect:
		return "moved"
	case c.mode == contract.Ending && !changes:
		return "stopping"
	case c.mode != contract.Serve && c.mode != contract.Ending:
		return "no-active"
	case changes:
		return "granted"
	case op == protocol.OpWho && c.memoryFull:
		return "queue-full"
	case op == protocol.OpWho:
		return ""
	case c.atQuota:
		return "over-quota account a holds max-held (1)"
	case waits && c.diskFull:
		return "queue-full the disk of the active node is too full, as other files fill it"
	case waits && full:
		return "queue-full"
	case waits:
		return ""
	case c.diskFull:
		return "no-room the disk of the active node is too full, as other files fill it"
	case full || c.atMaxHeld:
		return "no-room too many locks"
	}
	return "granted"
}

func TestTheRulesApplyInTheirOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 2))
	sometimes := func() bool { return rng.IntN(4) == 0 }
	lines := []string{"A kfree 0 30", "A kfree 0 30 =v", "A kheld 0 30", "W kheld 1 0", "K kheld 1 30", "R kheld 1", "F kheld 1 30 =v"}
	seen := map[string]bool{}
	for range 3000 {
		c := circumstances{
			line: lines[rng.IntN(len(lines))], mode: contract.Serve,
			atMaxHeld: sometimes(), atQuota: sometimes(), diskFull: sometimes(), memoryFull: sometimes(), forbidden: sometimes(),
		}
		if rng.IntN(2) == 0 {
			c.mode = contract.Mode(rng.IntN(6))
		}
		g := newRig(t, map[bool]string{true: ", max-held: 1"}[c.atQuota])
		g.ask(1, "A kheld 0 30")
		if c.forbidden {
			g.setAccounts("keys: other")
		}
		if c.atMaxHeld {
			g.node.MaxHeld = 1
		}
		g.node.SetDiskFull(c.diskFull, "other files")
		g.node.MemoryFull.Store(c.memoryFull)
		g.setMode(c.mode)
		got, want := g.ask(2, c.line), c.want()
		if strings.Contains(got, "|") {
			t.Fatalf("%+v: there are several answers: %q", c, got)
		}
		if !strings.HasPrefix(got, want) || (want == "" && got != "") {
			t.Fatalf("%+v: the answer is %q, want %q", c, got, want)
		}
		seen[want] = true
	}
	if len(seen) != 11 {
		t.Errorf("only these answers were tried: %v", seen)
	}
}

func TestAValueIsStoredWithoutItsEscapes(t *testing.T) {
	g := newRig(t, "")
	for _, tt := range []struct{ line, want string }{{"A k 0 30 =a~`b", "a b"}, {"F k 1 30 =c~>d", "c~d"}} {
		g.want(1, tt.line, "granted")
		if h, _, _ := g.Table.Look([]byte("k"), 0); h.Value != tt.want {
			t.Errorf("after %s the value is %q, want %q", tt.line, h.Value, tt.want)
		}
	}
}
