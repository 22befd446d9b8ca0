package httplimit

import (
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A port with as many connections as it takes gives up the one that has been
// idle for longest, and turns the new one away if none is.
func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limit{max: 2, idle: map[net.Conn]time.Time{}}
		var open [7]net.Conn
		var ended [7]bool
		connect := func(i int) {
			ours, theirs := net.Pipe()
			t.Cleanup(func() { _ = ours.Close() })
			open[i] = theirs
			go func() {
				_, _ = ours.Read(make([]byte, 1))
				ended[i] = true
			}()
			l.state(theirs, http.StateNew)
			time.Sleep(time.Second)
		}
		want := func(what string, which ...int) {
			t.Helper()
			synctest.Wait()
			for i := range ended {
				if ended[i] != slices.Contains(which, i) {
					t.Errorf("%s: connection %d has ended: %t", what, i, ended[i])
				}
			}
		}
		connect(0)
		connect(1)
		l.state(open[0], http.StateActive)
		l.state(open[1], http.StateActive)
		connect(2)
		want("both are being answered", 2)
		l.state(open[2], http.StateClosed) // as the server reports
		l.state(open[1], http.StateIdle)
		connect(3)
		want("one is idle", 1, 2)
		l.state(open[1], http.StateClosed)
		l.state(open[0], http.StateIdle)
		connect(4)
		want("the one that has been idle for longer", 1, 2, 3)
		l.state(open[3], http.StateClosed)
		l.state(open[4], http.StateClosed)
		_ = open[4].Close()
		connect(5)
		want("one has ended by itself", 1, 2, 3, 4)
		_ = open[0].Close()
		_ = open[5].Close()
		l.state(open[0], http.StateClosed)
		l.state(open[5], http.StateClosed)
		if n := len(l.idle); n != 0 {
			t.Errorf("%d are open at the end", n)
		}
	})
}
