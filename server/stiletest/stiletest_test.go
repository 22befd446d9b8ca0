package stiletest_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/stiletest"
)

// calm keeps a busy machine from causing a failover.
const calm = "--failure-timeout=20s"

// onBothClocks runs a test with ports, and on virtual time.
func onBothClocks(t *testing.T, test func(*testing.T)) {
	t.Run("real", test)
	t.Run("virtual", func(t *testing.T) { synctest.Test(t, test) })
}

// connect returns a function that sends a line to a node, unless it is empty, and reads one.
func connect(t *testing.T, srv *stiletest.Server, node int) func(format string, args ...any) string {
	t.Helper()
	nc, err := srv.Dial(t.Context(), "tcp", strings.Split(srv.Addr, ",")[node])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	answers := bufio.NewScanner(nc)
	return func(format string, args ...any) string {
		if format != "" {
			_, _ = fmt.Fprintf(nc, format+"\n", args...)
		}
		if !answers.Scan() {
			return "the end"
		}
		return answers.Text()
	}
}

func tokenOf(t *testing.T, answer string) uint64 {
	t.Helper()
	fields := strings.Fields(answer)
	if len(fields) < 4 || fields[0] != "A" {
		t.Fatalf("%q is no grant", answer)
	}
	token, err := strconv.ParseUint(fields[2], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func wantPrefix(t *testing.T, got, want string) {
	t.Helper()
	if !strings.HasPrefix(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestBreakEndsAllHolders(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		srv := stiletest.NewServer(t)
		ask := connect(t, srv, 0)
		tokens := []uint64{tokenOf(t, ask("A door -1 600 /0")), tokenOf(t, ask("A door -1 600 /0"))}
		if !srv.Held("door") || srv.Held("gate") {
			t.Fatal("want only door held")
		}
		srv.Break("door")
		if srv.Held("door") {
			t.Fatal("door is still held")
		}
		for _, token := range tokens {
			wantPrefix(t, ask("K door %d 600", token), "E K door not-held")
		}
	})
}

func TestRestart(t *testing.T) {
	for _, c := range []struct {
		name  string
		start func(testing.TB, ...string) *stiletest.Server
		flags []string
		keeps bool
	}{
		{"one node", stiletest.NewServer, nil, false},
		{"one node with a log", stiletest.NewServer, []string{"--replication=quorum"}, true},
		{"cluster", stiletest.NewCluster, []string{calm}, false},
		{"quorum", stiletest.NewCluster, []string{"--replication=quorum"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			onBothClocks(t, func(t *testing.T) {
				srv := c.start(t, c.flags...)
				ask := connect(t, srv, srv.Active())
				before := tokenOf(t, ask("A door -1 600"))
				wantPrefix(t, ask("A door 0 600\nP sent"), "P sent")
				srv.Restart()
				wantPrefix(t, ask(""), "the end") // and no word of a stop
				if srv.Held("door") != c.keeps {
					t.Errorf("door is held: %t", !c.keeps)
				}
				if after := tokenOf(t, connect(t, srv, srv.Active())("A gate -1 600")); after <= before {
					t.Errorf("token %d follows %d", after, before)
				}
			})
		})
	}
}

func TestFailoverKeepsLocks(t *testing.T) {
	for _, flag := range []string{calm, "--replication=quorum"} {
		t.Run(flag, func(t *testing.T) {
			onBothClocks(t, func(t *testing.T) {
				srv := stiletest.NewCluster(t, flag)
				active, last := srv.Active(), uint64(0)
				for round := range 3 {
					token := tokenOf(t, connect(t, srv, active)("A door%d -1 600", round))
					if token <= last {
						t.Fatalf("token %d follows %d", token, last)
					}
					next := srv.Failover()
					if next == active {
						t.Fatalf("node %d is still active", next)
					}
					wantPrefix(t, connect(t, srv, next)("K door%d %d 600", round, token), "K door")
					srv.Start(active)
					wantPrefix(t, connect(t, srv, active)("A gate -1 600"), "M A gate "+strings.Split(srv.Addr, ",")[next])
					active, last = next, token
				}
			})
		})
	}
}

func TestStopHandsOffAndKillRefuses(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		srv := stiletest.NewCluster(t, calm)
		addrs := strings.Split(srv.Addr, ",")
		ask := connect(t, srv, 0)
		tokenOf(t, ask("A door -1 600"))
		wantPrefix(t, ask("A door 0 600\nP sent"), "P sent")
		srv.Stop(0)
		wantPrefix(t, ask(""), "M A door "+addrs[1])
		srv.Kill(1)
		if _, err := srv.Dial(t.Context(), "tcp", addrs[1]); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a dial of the killed node: %v", err)
		}
		if srv.Active() != 2 {
			t.Error("the last node is not active")
		}
	})
}

func TestLeasesEndOnVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := stiletest.NewServer(t)
		ask, began := connect(t, srv, 0), time.Now()
		tokenOf(t, ask("A door -1 3600"))
		tokenOf(t, ask("A door 0 60"))
		if waited := time.Since(began); waited != time.Hour {
			t.Errorf("the waiter had the key after %v", waited)
		}
	})
}

func TestIgnoresTheEnvironmentAndLeavesNoFiles(t *testing.T) {
	dir := t.TempDir()
	for name, value := range map[string]string{
		"TMPDIR": dir, "STILE_SECRET_FILE": "missing", "STILE_CONFIG": "missing", "STILE_DEFAULT_LEASE": "7s", "STILE_OF_THE_APP": "1",
	} {
		t.Setenv(name, value)
	}
	srv := stiletest.NewServer(t)
	if answer := connect(t, srv, 0)("A door -1 0"); !strings.HasSuffix(answer, " 30") {
		t.Errorf("got %q, want the default lease", answer)
	}
	srv.Close()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// doomed is a test that notes why it was ended.
type doomed struct {
	testing.TB
	why string
}

func (d *doomed) Fatal(args ...any) {
	d.why = fmt.Sprint(args...)
	runtime.Goexit()
}

func TestMistakesEndTheTest(t *testing.T) {
	for want, mistake := range map[string]func(testing.TB){
		"unknown flag --max-leese": func(t testing.TB) { stiletest.NewServer(t, "--max-leese=1m") },
		"start no node":            func(t testing.TB) { stiletest.NewServer(t, "--version") },
		"sets --peers itself":      func(t testing.TB) { stiletest.NewServer(t, "--peers=127.0.0.1:1") },
		"sets --listen and":        func(t testing.TB) { stiletest.NewCluster(t, "--state-dir", t.TempDir()) },
		"has no ports":             func(t testing.TB) { stiletest.NewServer(t, "--http=127.0.0.1:0") },
		"nobody holds it":          func(t testing.TB) { stiletest.NewServer(t).Break("door") },
		"no node could take over":  func(t testing.TB) { stiletest.NewServer(t).Failover() },
		"there is no node 3":       func(t testing.TB) { stiletest.NewCluster(t).Kill(3) },
		"node 0 runs already":      func(t testing.TB) { stiletest.NewServer(t).Start(0) },
		"1 of 3 run, and it takes 2": func(t testing.TB) {
			srv := stiletest.NewCluster(t, "--replication=quorum")
			srv.Kill(0)
			srv.Kill(1)
			srv.Held("door")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, ended := &doomed{TB: t}, make(chan struct{})
			go func() {
				defer close(ended)
				mistake(d)
			}()
			<-ended
			if !strings.Contains(d.why, want) {
				t.Errorf("got %q, want %q", d.why, want)
			}
		})
	}
}

// A node ends no lease in its first moments (SPEC.md 12.4).
func TestAKeyThatIsNotHeldIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := stiletest.NewServer(t)
		ask := connect(t, srv, 0)
		tokenOf(t, ask("A door -1 0.002"))
		for srv.Held("door") {
			time.Sleep(10 * time.Millisecond)
		}
		tokenOf(t, ask("A door -1 60"))
	})
}
