package cluster

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// remains checks for a time that node 1 and nobody else serves.
func (c *cluster) remains(p *rig.Prober, from time.Time, d time.Duration) {
	c.t.Helper()
	time.Sleep(time.Until(from.Add(d)))
	if givers := rig.Givers(p.Grants(), from); len(givers) != 1 || givers[0] != 1 {
		c.t.Errorf("nodes %v gave grants, want node 1 alone", givers)
	}
}

// Three nodes that start at once have one active, soon.
func TestColdStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false)
	p := c.ProbeEvery(10 * time.Millisecond)
	for _, n := range c.Nodes() {
		ok(t, n.Launch())
	}
	for _, n := range c.Nodes() {
		ok(t, n.WaitListens(rig.Patience))
	}
	took := c.active(1)
	c.settled(1)
	t.Logf("active after %v", took)
	if took > 3*time.Second {
		t.Errorf("active after %v", took)
	}
	c.remains(p, time.Now(), 2*failureTimeout)
	p.Stop()
	// If the first node is slow to listen, another one waits only for the startup timeout.
	if n := c.BecameActive(); n > 2 {
		t.Errorf("nodes became active %d times", n)
	}
	if err := rig.CheckTokens(p.Grants(), true); err != nil {
		t.Error(err)
	}
}

// A new node serves alone after the startup timeout if its peers refuse connections. In async mode it also does if
// they are silent.
func TestAloneAtStart(t *testing.T) {
	t.Parallel()
	t.Run("refused", func(t *testing.T) {
		c := newCluster(t, 3, false)
		start := time.Now()
		c.start(2)
		if took := c.active(2); took > 2*time.Second || time.Since(start) < 500*time.Millisecond {
			t.Errorf("active after %v with a startup timeout of 0.5 s", time.Since(start))
		}
		if !c.status(2).Ready {
			t.Error("the first node of a new cluster is not ready, so a supervisor may never start the next one")
		}
	})
	t.Run("silent", func(t *testing.T) {
		c := newCluster(t, 3, true, "--startup-timeout=800ms", "--replication=async")
		c.Net.Partition([]int{2}, []int{1, 3})
		start := time.Now()
		c.start(2)
		sinceListening := c.active(2)
		took := time.Since(start)
		t.Logf("active after %v", took)
		if took < 800*time.Millisecond || sinceListening > 800*time.Millisecond+4*failureTimeout {
			t.Errorf("active after %v with a startup timeout of 0.8 s", took)
		}
	})
}

// probe returns the status code of one of a node's probes.
func (c *cluster) probe(id int, path string) int {
	c.t.Helper()
	resp, err := http.Get("http://" + c.Node(id).Admin + path)
	ok(c.t, err)
	ok(c.t, resp.Body.Close())
	return resp.StatusCode
}

// restartRefused restarts node 1 behind a network that refuses all its connections. Node 2 is active
// meanwhile, and has a lock on the key "held".
func (c *cluster) restartRefused(flags ...string) {
	c.t.Helper()
	_, _, granted := rig.Granted(ask(c.t, c.dial(1), "A held -1 60"))
	if !granted {
		c.t.Fatal("a free key is not granted")
	}
	c.stop(1)
	c.active(2)
	c.Net.Refuse(1, 2)
	c.Net.Refuse(1, 3)
	c.start(1, flags...)
}

// returnsWithTheLock heals the network, and checks that node 1 comes back with the lock of restartRefused.
func (c *cluster) returnsWithTheLock() {
	c.t.Helper()
	c.Net.Heal()
	c.settled(1)
	until(c.t, "node 1 is ready", func() bool { return c.probe(1, "/readyz") == http.StatusOK })
	answer := ask(c.t, c.dial(1), "A held -1 60")
	if answer != "T held" {
		c.t.Errorf("the held key gets the answer %q", answer)
	}
}

// A node that can't dial at its start, as behind a late sidecar, waits for its peers. In async mode it serves after
// the startup timeout, but a rolling restart must not go on.
func TestRefusedAtRestart(t *testing.T) {
	t.Parallel()
	for mode, flags := range map[string][]string{"sync": nil, "async": {"--startup-timeout=30s"}} {
		t.Run("it waits/"+mode, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3, true, "--replication="+mode)
			c.restartRefused(flags...)
			time.Sleep(4 * failureTimeout)
			if c.Node(1).Said("this node is active") || c.probe(1, "/readyz") == http.StatusOK {
				t.Errorf("node 1 is active or ready: %+v", c.status(1))
			}
			c.returnsWithTheLock()
		})
	}
	t.Run("for longer", func(t *testing.T) {
		c := startCluster(t, 3, true, "--replication=async")
		c.restartRefused()
		c.active(1)
		ready, active, problems := c.probe(1, "/readyz"), c.probe(1, "/active"), c.status(1).Problems
		if ready == http.StatusOK || active != http.StatusOK || !strings.Contains(strings.Join(problems, "\n"), "reached no peer") {
			t.Errorf("/readyz is %d, /active is %d, and the problems are %q", ready, active, problems)
		}
		c.returnsWithTheLock()
	})
}

// refuses runs node 1 with arguments that it must refuse.
func refuses(t *testing.T, status int, args []string, say ...string) {
	t.Helper()
	got, stderr, err := rig.Run(rig.Patience, stiled, args...)
	ok(t, err)
	if got != status {
		t.Errorf("it ended with status %d, want %d:\n%s", got, status, stderr)
	}
	for _, text := range say {
		if !strings.Contains(stderr, text) {
			t.Errorf("it does not say %q:\n%s", text, stderr)
		}
	}
	if strings.Contains(stderr, "this node is active") {
		t.Errorf("it was active:\n%s", stderr)
	}
}

// A node that finds itself in no entry of the list, or twice, is an error of
// the settings.
func TestNotItsOwnPeer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false)
	one, two, three := c.Node(1), c.Node(2).Listen, c.Node(3).Listen
	_, port, _ := net.SplitHostPort(one.Listen)
	for name, peers := range map[string]string{
		"missing":             two + "," + three,
		"a longer port":       one.Listen + "0," + two,
		"another host":        "127.0.1.11:" + port + "," + two,
		"twice":               one.Listen + "," + two + "," + one.Listen,
		"twice in other ways": one.Listen + "," + two + ",127.0.1.1:0" + port,
		"an id twice":         one.Listen + "#1," + two + "#1",
		"no port":             "127.0.1.1," + two,
		"the address of all":  "0.0.0.0:" + port + "," + two,
	} {
		t.Run(name, func(t *testing.T) {
			one.Peers = peers
			refuses(t, 2, one.Args(), "--peers")
		})
	}
}

// Names are compared as names, whatever they are written like, and clients are
// told what stands in the list.
func TestNames(t *testing.T) {
	t.Parallel()
	named := func(host string) func(addr string) string {
		return func(addr string) string {
			_, port, _ := net.SplitHostPort(addr)
			return host + ":" + port
		}
	}
	unnamed := func(n *rig.Node) []string {
		args := n.Args()
		i := slices.Index(args, "--advertise")
		return slices.Delete(args, i, i+2)
	}
	for _, host := range []string{"localhost", "LOCALHOST"} {
		t.Run(host, func(t *testing.T) {
			c, err := rig.New(rig.Options{Binary: stiled, Nodes: 2, Dir: t.TempDir(), Flags: fast, Name: named(host)})
			ok(t, err)
			t.Cleanup(c.Close)
			// One that is not told its name does not guess it.
			refuses(t, 2, unnamed(c.Node(1)), "give --advertise "+c.Node(1).Advertise)
			ok(t, c.StartAll())
			if _, err := c.WaitSettled(1, rig.Patience); err != nil {
				t.Fatalf("%v\n%s", err, c.Logs())
			}
			until(t, "node 2 has stored the address of node 1", func() bool {
				stored, _ := os.ReadFile(filepath.Join(c.Node(2).StateDir(), "peer-addresses"))
				return strings.Contains(string(stored), c.Node(1).Advertise)
			})
			conn, err := rig.Dial(c.Node(2).Listen)
			ok(t, err)
			defer conn.Close()
			if got, want := ask(t, conn, "A k -1 1"), "M A k "+c.Node(1).Advertise; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
	// The same node by name and by address is two, for the ids' sake.
	t.Run("mixed", func(t *testing.T) {
		c, err := rig.New(rig.Options{Binary: stiled, Nodes: 2, Dir: t.TempDir(), Flags: fast, Name: named("localhost")})
		ok(t, err)
		t.Cleanup(c.Close)
		ok(t, c.Node(1).Start())
		c.Node(2).Peers = c.Node(1).Listen + "," + c.Node(2).Listen
		refuses(t, 1, unnamed(c.Node(2)), "localhost", c.Node(1).Listen)
	})
}

// A node that starts with an incompatible list of peers logs both lists and exits.
// The running nodes are not affected.
func TestOtherList(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false, longTimeout)
	c.start(1)
	c.start(2)
	c.active(1)
	p := c.ProbeEvery(10 * time.Millisecond)
	from := time.Now()
	one, two, three := c.Node(1).Listen, c.Node(2).Listen, c.Node(3).Listen
	for _, list := range []string{
		three + "," + two + "," + one,
		two + "," + one + "," + three,
		one + "#0," + two + "#5," + three + "#2",
	} {
		c.Node(3).Peers = list
		// Both, in the form with ids.
		refuses(t, 1, c.Node(3).Args(), "peers list", one+"#0,"+two+"#1,"+three+"#2", strings.Split(list, ",")[0])
	}
	// A list that only lacks the last node is compatible.
	c.Node(3).Peers = ""
	c.start(3)
	c.settled(1)
	c.remains(p, from, 0)
	p.Stop()
	if n := c.BecameActive(); n != 1 {
		t.Errorf("nodes became active %d times", n)
	}
}

// A duplicate node exits, and the older one is not affected.
func TestOneIdentityTwice(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, true, longTimeout)
	p := c.ProbeEvery(10 * time.Millisecond)
	from := time.Now()
	one := c.Node(1)

	t.Run("at the same address", func(t *testing.T) {
		refuses(t, 1, one.Args("--state-dir", t.TempDir()), one.Listen)
	})
	t.Run("with the same disk", func(t *testing.T) {
		refuses(t, 1, one.Args("--listen=127.0.1.1:0", "--admin=127.0.1.1:0"), one.StateDir())
	})
	t.Run("behind the same address", func(t *testing.T) {
		refuses(t, 1, one.Args("--listen=127.0.1.1:0", "--admin=127.0.1.1:0", "--state-dir", t.TempDir()), "id of this node")
	})
	c.settled(1)
	c.remains(p, from, 0)
	p.Stop()
	if gap := rig.Gap(p.Grants(), from, time.Now()); gap > tooLong {
		t.Errorf("%v without a grant", gap)
	}
	if n := c.BecameActive(); n != 1 {
		t.Errorf("nodes became active %d times", n)
	}
}

// A node with another secret than the others, or none, gets no data, gives no
// grant beside them, and everybody's log says why.
func TestOtherSecret(t *testing.T) {
	t.Parallel()
	write := func(t *testing.T, name, secret string) string {
		file := filepath.Join(t.TempDir(), name)
		ok(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
		return "--cluster-secret-file=" + file
	}
	for name, flags := range map[string]func(t *testing.T) []string{
		"another": func(t *testing.T) []string { return []string{write(t, "other", "not-what-the-others-have")} },
		"none":    func(t *testing.T) []string { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			secret := write(t, "secret", "the-secret-of-this-cluster")
			c := newCluster(t, 3, false)
			c.start(1, secret)
			c.start(2, secret)
			c.active(1)
			p := c.ProbeEvery(10 * time.Millisecond)
			from := time.Now()
			ok(t, c.Node(3).Launch(flags(t)...))
			until(t, "node 3 says why", func() bool { return c.Node(3).Said("secret;") || c.Node(3).Said("cluster secret") })
			until(t, "node 1 says why", func() bool { return c.Node(1).Said("does not have this node's cluster secret") })
			c.remains(p, from, 5*failureTimeout)
			p.Stop()
			if s := c.status(1); s.Cluster.Peers[1].ID == 2 && s.Cluster.Peers[1].Reachable {
				t.Error("node 1 has a link to node 3")
			}
			if strings.Contains(c.Logs(), "the-secret-of-this-cluster") {
				t.Error("a log has the secret")
			}
		})
	}
}
