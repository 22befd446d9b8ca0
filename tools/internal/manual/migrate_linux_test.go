package manual

import (
	"syscall"
	"testing"
	"time"
)

// The server of these tests notes that it has started.
func testMigration(t *testing.T, programs string) {
	start := recipe(t, "docs/patterns.md", "./migrate")
	m := newMachine(t, programs, "migrate", []string{"migrate"})
	m.want(t, `printf '#!/bin/sh\necho server >>ran\n' >server && chmod +x server`, 0, nil)

	m.want(t, start, noNode, nil, "STILE_ADDRS=127.0.0.1:1", "STILE_RETRY_FOR=50ms")
	m.want(t, start, workFailed, []string{"migrate"}, "FAILS=migrate")
	m.want(t, start, notHeld, []string{"migrate"}, "LOSES=migrate")

	// The first replica is stopped, so that the second replica alone starts a server.
	for _, how := range []stop{{syscall.SIGTERM, false}, {syscall.SIGTERM, true}, {syscall.SIGINT, true}} {
		first := m.start(t, start, "STALLS=migrate")
		m.awaitFile(t, "stalled")
		second := m.start(t, start)
		m.awaitWaiter(t)
		first.send(t, how)
		if !how.toGroup {
			// A shell without a trap would end now, or as a container's first process would ignore the signal.
			time.Sleep(100 * time.Millisecond)
			if len(first.ended) > 0 {
				t.Fatal("the script has ended during its migration")
			}
		}
		m.endStall(t)
		stopped := first.wait(t)
		started := second.wait(t)
		ran := m.takeRuns(t)
		if stopped.status == 0 || started.status != 0 || ran != "migrate migrate server" {
			t.Fatalf("after %+v, two replicas ran [%s], and ended as %+v and %+v", how, ran, stopped, started)
		}
	}

	// The next version is deployed right after a migration has succeeded.
	m.want(t, start, 0, []string{"migrate", "server"})
}
