package node

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/admit"
)

const frozenPrefix = "q7LmX2_9aYbT-0Kd"

// stallRig is a node whose log a test can read.
type stallRig struct {
	*Node
	t *testing.T

	mu  sync.Mutex
	log strings.Builder
}

func withStallRig(t *testing.T, test func(r *stallRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &stallRig{t: t}
		r.Node = aloneNode(t, Config{Log: slog.New(slog.NewTextHandler(r, nil))})
		test(r)
	})
}

func (r *stallRig) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

func (r *stallRig) logged() string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

// frozen returns a connection on which these lines were sent, and whose answers only the kernel takes.
func (r *stallRig) frozen(lines ...string) {
	talkTo(r.t, r.Node).pour(strings.Join(lines, "\n") + "\n")
}

// waitFor returns how long a new client waits for the key.
func (r *stallRig) waitFor(key string) time.Duration {
	began := time.Now()
	talkTo(r.t, r.Node).want("A "+key+" 0 30", "A "+key)
	return time.Since(began)
}

func acquires(count int, format string) (lines []string) {
	for i := range count {
		lines = append(lines, strings.ReplaceAll(format, "#", fmt.Sprint(i)))
	}
	return lines
}

func TestWhatAFrozenClientCosts(t *testing.T) {
	for name, tt := range map[string]struct {
		connections [][]string
		want        time.Duration
	}{
		"two connections":    {[][]string{acquires(8, "A k 0 30 "+frozenPrefix+"a#"), acquires(8, "A k 0 30 "+frozenPrefix+"b#")}, 30 * time.Second},
		"short leases":       {[][]string{acquires(8, "A k 0 2 "+frozenPrefix+"#")}, 6 * time.Second},
		"short nonces":       {[][]string{acquires(8, "A k 0 30 n#")}, 30 * time.Second},
		"permits":            {[][]string{acquires(8, "A k 0 30 n# /2")}, 30 * time.Second},
		"no nonces":          {[][]string{acquires(3, "A k 0 30")}, 90 * time.Second},
		"three such clients": {[][]string{acquires(2, "A k 0 30 a#"), acquires(2, "A k 0 30 b#"), acquires(2, "A k 0 30 c#")}, 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withStallRig(t, func(r *stallRig) {
				for _, lines := range tt.connections {
					r.frozen(lines...)
				}
				if got := r.waitFor("k"); got != tt.want {
					r.t.Errorf("the key came after %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestHTTPCallersKeepEveryPlace(t *testing.T) {
	withStallRig(t, func(r *stallRig) {
		announce := "P " + string(announcement(r.cfg.ClusterSecret.Keys()[0], netip.MustParseAddr("192.0.2.7")))
		for _, line := range acquires(3, "A k 0 30 order-of-2027-01-#") {
			ours, code := gateway{Node: r.Node}.Local()
			if code != 0 {
				r.t.Fatal(code)
			}
			r.t.Cleanup(func() { _ = ours.Close() })
			(&talk{r.t, ours, bufio.NewReader(ours)}).pour("H 1 http\n" + announce + "\n" + line + "\n")
		}
		if got := r.waitFor("k"); got != 90*time.Second {
			r.t.Errorf("the key came after %v, want three leases", got)
		}
	})
}

func TestAClientThatPingsKeepsEveryPlace(t *testing.T) {
	withStallRig(t, func(r *stallRig) {
		c := talkTo(r.t, r.Node)
		c.pour(strings.Join(acquires(3, "A k 0 30 n#"), "\n") + "\n")
		go pingFor(c.nc, 85*time.Second)
		if got := r.waitFor("k"); got != 90*time.Second {
			r.t.Errorf("the key came after %v, want three leases", got)
		}
	})
}

func pingFor(nc net.Conn, length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(4 * time.Second) {
		_, _ = nc.Write([]byte("P p\n"))
	}
}

func TestAClientThatWasPassedOverKeepsItsLocksAndAsksAgain(t *testing.T) {
	withStallRig(t, func(r *stallRig) {
		c, rival := talkTo(r.t, r.Node), talkTo(r.t, r.Node)
		c.want("A long 0 6000 n0", "A long 1 6000")
		c.want("A k 0 30 n1", "A k 2 30")
		c.say("A k 0 30 n2")
		rival.want("A k 0 10", "A k 3 10")
		c.hear("E A k no-active " + admit.PassedOverText)
		rival.want("A long -1 30", "T long")

		time.Sleep(3 * r.cfg.IdleTimeout)
		c.want("K long 1 6000", "K long 1 6000")
		c.want("A k 0 30 n2", "A k 4 30")
		time.Sleep(3 * r.cfg.IdleTimeout)
		c.hearEnd()
	})
}

func TestAStallIsLogged(t *testing.T) {
	const line = `level=WARN msg="a lease has expired while others wait" key=k token=1 holder=web@host:7 holder_address=pipe `
	for name, tt := range map[string]struct {
		then func(holder *talk)
		want string
	}{
		"killed": {func(holder *talk) { _ = holder.nc.Close() }, "waiting=1 longest_wait=28s\n"},
		"frozen": {func(holder *talk) { holder.say("A k 0 30 n2") }, "waiting=2 longest_wait=30s passed_over=1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			withStallRig(t, func(r *stallRig) {
				holder := talkTo(r.t, r.Node)
				holder.ask("H 1 web@host:7")
				holder.want("A k 0 30 n1", "A k 1")
				holder.want("A unwanted 0 30 n1", "A unwanted")
				tt.then(holder)
				time.Sleep(2 * time.Second)
				r.waitFor("k")
				if got := r.logged(); !strings.HasSuffix(got, line+tt.want) || strings.Count(got, "\n") != 1 {
					r.t.Errorf("the log has\n%swant\n%s", got, line+tt.want)
				}
			})
		})
	}
}

func TestAKeyThatAlwaysStallsHidesNoOther(t *testing.T) {
	withStallRig(t, func(r *stallRig) {
		r.frozen(acquires(400, "A ticks 0 0.1")...)
		r.frozen("A rare 0 25.05")
		r.waitFor("rare")
		got := r.logged()
		if !strings.Contains(got, "key=rare") || strings.Count(got, "\n") != 5 || !strings.Contains(got, "not_logged_before=") {
			r.t.Errorf("after 250 stalls of one key in 25 s, and one of another, the log has\n%s", got)
		}
	})
}
