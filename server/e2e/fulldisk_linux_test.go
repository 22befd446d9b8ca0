package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// fill takes the free space of a volume, as another program would, and returns the file that does it.
func fill(t *testing.T, dir string) string {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(dir, "other"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	block := make([]byte, 64<<10)
	for err == nil {
		_, err = file.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	must(t, file.Close())
	return file.Name()
}

// longKey makes each change large, so that few of them fill a volume.
func longKey(i int) string { return fmt.Sprintf("%0250d", i) }

// pipelined is how many requests are sent before their answers are read.
const pipelined = 500

// exchange sends the lines for some numbers from first on, and returns the answers.
func (c *client) exchange(first int, line func(i int) string) (answers []string) {
	c.t.Helper()
	var lines strings.Builder
	for i := range pipelined {
		lines.WriteString(line(first+i) + "\n")
	}
	c.write([]byte(lines.String()))
	for range pipelined {
		answers = append(answers, c.line())
	}
	return answers
}

// renewFor renews a lock until the renewals add up to so many bytes.
func (c *client) renewFor(bytes int, key string, token uint64) {
	c.t.Helper()
	renewal := fmt.Sprintf("K %s %d 3600", key, token)
	for range bytes / len(key) / pipelined {
		for _, answer := range c.exchange(0, func(int) string { return renewal }) {
			if !strings.HasPrefix(answer, "K ") {
				c.t.Fatalf("a renewal is answered with %q", answer)
			}
		}
	}
}

// acquireUntilRefused returns the tokens of the keys that it has got.
func (c *client) acquireUntilRefused(most int) map[string]string {
	c.t.Helper()
	tokens := map[string]string{}
	for first := 0; len(tokens) == first; first += pipelined {
		if first > most {
			c.t.Fatalf("%d locks were granted", first)
		}
		for _, answer := range c.exchange(first, func(i int) string { return "A " + longKey(i) + " -1 3600" }) {
			words := strings.Fields(answer)
			switch {
			case words[0] == "A":
				tokens[words[1]] = words[2]
			case words[0] != "E" || words[3] != "no-room":
				c.t.Fatalf("an acquire is answered with %q", answer)
			}
		}
	}
	return tokens
}

// awaitAnswer repeats a request until its answer has a beginning.
func (n *node) awaitAnswer(line, prefix string) {
	n.t.Helper()
	c := n.dial()
	n.eventually(line+" is answered with "+prefix, func(state) bool {
		c.send("%s", line)
		return strings.HasPrefix(c.line(), prefix)
	})
}

// The volume has the size of that in the manifests for Kubernetes.
func TestLocksFillTheVolume(t *testing.T) {
	t.Parallel()
	n := startIn(t, mountVolume(t, t.TempDir(), "empty"))
	c := n.dial()
	renewed := longKey(-1)
	token := c.acquire(renewed, "3600")
	tokens := c.acquireUntilRefused(volumeSize / len(renewed))
	if len(tokens)*len(renewed) < volumeSize/8 {
		t.Errorf("only %d locks fit", len(tokens))
	}
	n.problem("disk")
	c.renewFor(volumeSize/3, renewed, token)

	n.kill()
	n = startIn(t, n.dir)
	held := n.state().Held
	if held != len(tokens)+1 {
		t.Errorf("%d of %d locks are left after a restart", held, len(tokens)+1)
	}
	c = n.dial()
	for first := 0; first < len(tokens)/2; first += pipelined {
		for _, answer := range c.exchange(first, func(i int) string { return "R " + longKey(i) + " " + tokens[longKey(i)] }) {
			if !strings.HasPrefix(answer, "R ") {
				t.Fatalf("a release is answered with %q", answer)
			}
		}
	}
	n.awaitAnswer("A new -1 60", "A new ")
}

func TestAnotherProgramFillsTheVolume(t *testing.T) {
	t.Parallel()
	n := startIn(t, mountVolume(t, t.TempDir(), "empty"))
	c := n.dial()
	renewed := longKey(0)
	token, released := c.acquire(renewed, "3600"), c.acquire("released", "3600")
	other := fill(t, n.dir)
	n.awaitAnswer("A new -1 0.001", "E A new no-room")
	n.problem("disk")
	c.renewFor(5<<20, renewed, token)
	c.release("released", released)

	must(t, os.Remove(other))
	n.awaitAnswer("A released -1 60", "A released ")
	n.eventually("the problem is gone", func(s state) bool { return len(s.Problems) == 0 })
	n.kill()
	c = startIn(t, n.dir).dial()
	c.release(renewed, token)
}

func TestActiveNodeWithAFullVolumeHandsOff(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultMode)
	c.dirs[0] = mountVolume(t, c.dirs[0], "empty")
	c.startAll()
	c.awaitInSync(1, 2)
	s := keepSome(t, c.answer)
	other := fill(t, c.dirs[0])
	c.wantHandoff(s)
	must(t, os.Remove(other))
	c.withAdmin(0).eventually("the problem is gone", func(s state) bool { return len(s.Problems) == 0 })
}

// Each start takes a new epoch, for which no file can be created here.
func TestRestartOnAFullVolume(t *testing.T) {
	t.Parallel()
	dir := mountVolume(t, t.TempDir(), "empty")
	n := startIn(t, dir)
	token := n.dial().acquire("kept", "3600")
	other := fill(t, dir)
	for range 2 {
		n.kill()
		n = startIn(t, dir)
		c := n.dial()
		c.send("K kept %d 3600", token)
		answer := c.line()
		if !strings.HasPrefix(answer, fmt.Sprintf("K kept %d ", token)) {
			t.Fatalf("the renewal is answered with %q", answer)
		}
	}
	n.kill()
	must(t, os.Remove(other))
	if later := startIn(t, dir).dial().acquire("other", "60"); later <= token {
		t.Errorf("the token %d follows %d", later, token)
	}
}
