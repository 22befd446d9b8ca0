package admit

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const prefix = "q7LmX2_9aYbT-0Kd"

// readAt is a connection whose last byte came at that time.
type readAt locktable.Time

func (r readAt) LastRead() locktable.Time { return locktable.Time(r) }

func TestWhichConnectionsBelongToAFrozenHolder(t *testing.T) {
	const now = locktable.Time(frozenAfter)
	web, worker := locktable.NewOwner("", 0, "web"), locktable.NewOwner("", 0, "worker")
	for name, tt := range map[string]struct {
		firstNonce, secondNonce string
		secondOwner             *locktable.Owner
		second                  readAt
		holder                  locktable.Session
		want                    string
	}{
		"both of one client":           {prefix + "1", prefix + "2", web, 0, 1, "[1 2]"},
		"a grant of another node":      {prefix + "1", prefix + "2", web, 0, 0, "[1 2]"},
		"a byte on either":             {prefix + "1", prefix + "2", web, 1, 1, "[]"},
		"a client with the same name":  {prefix + "1", "Z" + prefix, web, readAt(now), 1, "[1]"},
		"a client with another name":   {prefix + "1", prefix + "2", worker, 0, 1, "[1]"},
		"a client of another account":  {prefix + "1", prefix + "2", locktable.NewOwner("a", 1, "web"), 0, 1, "[1]"},
		"nonces without a counter":     {prefix, prefix, web, 0, 1, "[1]"},
		"a holder without such nonces": {"n1", "n2", web, 0, 3, "[]"},
	} {
		var clients Clients
		clients.Add(1, []byte(tt.firstNonce), web, readAt(0))
		clients.Add(2, []byte(tt.secondNonce), tt.secondOwner, tt.second)
		got := clients.ofFrozenHolder(now, &locktable.Stall{Nonce: locktable.MakeNonce([]byte(tt.firstNonce)), Owner: web, Session: tt.holder})
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%s: got %v, want %s", name, got, tt.want)
		}
	}
}

func TestClientsAreBoundedAndForgotten(t *testing.T) {
	const connections = 2 * maxConnectionsOfClient
	var clients Clients
	for i := range locktable.Session(connections) {
		clients.Add(1+i, fmt.Append(nil, prefix, i), nil, readAt(0))
	}
	stall := locktable.Stall{Nonce: locktable.MakeNonce([]byte(prefix + "0"))}
	if got := len(clients.ofFrozenHolder(locktable.Time(time.Minute), &stall)); got != maxConnectionsOfClient {
		t.Errorf("one stall concerns %d connections", got)
	}
	for i := range locktable.Session(connections + 1) {
		clients.Remove(1 + i)
	}
	if len(clients.byID)+len(clients.bySession) != 0 {
		t.Errorf("left are %v and %v", clients.byID, clients.bySession)
	}
}
