package load

import (
	"context"
	"net"
	"testing"
	"time"
)

// Virtual has the test's runs use virtual time, and connections from connect.
func Virtual(t *testing.T, connect func() net.Conn) {
	realDial, realSleep := dial, sleep
	t.Cleanup(func() { dial, sleep = realDial, realSleep })
	dial = func(context.Context, string, string) (net.Conn, error) { return connect(), nil }
	sleep = time.Sleep
}
