package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// At the limit only new locks are refused: a holder can renew, repeat its request and release, and a
// waiter gets its turn.
func TestMaxHeld(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "quorum"} {
		n := start(t, "--max-held=2", "--replication="+mode)
		c, waiter := n.dial(), n.dial()
		c.send("A a 0 600 nonce")
		a, b := c.grant("a"), c.acquire("b", "600")
		c.send("A c 0 600")
		c.want("E A c no-room")
		n.problem("--max-held")
		c.send("A a 0 600 nonce")
		if again := c.grant("a"); again != a {
			t.Errorf("%s: the repeated request got token %d, want %d", mode, again, a)
		}
		c.send("K a %d 600", a)
		c.want("K a %d 600", a)
		waiter.send("A a 0 600")
		n.waiting(1)
		c.release("a", a)
		waiter.grant("a")
		c.release("b", b)
		c.acquire("c", "600")
	}
}

func TestMemoryLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "32MiB")
	n := start(t)
	n.waitFor("max_locks")
	c, tokens := n.dial(), map[string]string{}
	for refused := false; !refused; {
		if len(tokens) > 200_000 {
			t.Fatalf("%d locks of 400 bytes are held in 32 MiB", len(tokens))
		}
		var lines strings.Builder
		for i := range 500 {
			fmt.Fprintf(&lines, "A %0250d -1 3600\n", len(tokens)+i)
		}
		c.write([]byte(lines.String()))
		for range 500 {
			if f := strings.Fields(c.line()); f[0] == "A" {
				tokens[f[1]] = f[2]
			} else if refused = true; f[3] != "no-room" {
				t.Fatalf("the answer is %q", f)
			}
		}
	}
	n.problem("memory limit of 32 MiB")
	for key, token := range tokens {
		c.send("R %s %s", key, token)
		c.want("R %s %s", key, token)
	}
	n.eventually("there is room again", func(state) bool {
		c.send("A again -1 0.001")
		return strings.HasPrefix(c.line(), "A ")
	})
}

func TestOneClientCantTakeAllPlaces(t *testing.T) {
	t.Parallel()
	n := start(t, "--max-waiters=1000")
	holder, greedy := n.dial(), n.dial()
	holder.acquire("mine", "600")
	token := holder.acquire("theirs", "600")
	greedy.write([]byte(strings.Repeat("A mine 0 600\n", 1000)))
	greedy.inStep()
	n.waiting(900)
	n.problem("--max-waiters")
	other := n.dial()
	other.send("A theirs 0 600")
	n.waiting(901)
	holder.release("theirs", token)
	other.grant("theirs")
}

func TestMaxConnectionsIsAProblem(t *testing.T) {
	t.Parallel()
	n := start(t, "--max-connections=2")
	for _, c := range n.dialAll(2) {
		c.inStep()
	}
	n.problem("--max-connections")
}
