package stilecron_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/client/stilecron"
)

// serveAfter grants a lease of 30 s, and confirms keeps only from the given time on.
func serveAfter(conn net.Conn, back time.Time, kept *atomic.Bool) {
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		answer := lines.Text()
		switch words := strings.Fields(answer); {
		case words[0] == "H":
			answer = "H 1 n0:5625 core,keep,ping,hello"
		case words[0] == "A":
			answer = "A job 7 30"
		case words[0] == "K" && time.Now().Before(back):
			answer = "E K job no-active"
		case words[0] == "K":
			kept.Store(true)
		}
		_, _ = fmt.Fprintln(conn, answer) // a closed connection ends the loop
	}
}

// The scheduler goes on after 5 s, but the job stays locked if a server is back within the lease.
func TestRunIsKeptThroughAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var kept atomic.Bool
		locks, err := client.Dial(t.Context(), "n0:5625", client.Dialer(func(context.Context, string, string) (net.Conn, error) {
			mine, servers := net.Pipe()
			go serveAfter(servers, began.Add(25*time.Second), &kept)
			return mine, nil
		}))
		must(t, err)
		err = lockJob(t, stilecron.NewLocker(locks, "", time.Hour)).Unlock(t.Context())
		if err == nil || time.Since(began) != 5*time.Second {
			t.Errorf("Unlock returned %v after %v", err, time.Since(began))
		}
		time.Sleep(time.Minute)
		if !kept.Load() {
			t.Error("the key was not kept")
		}
		must(t, locks.Close())
	})
}
