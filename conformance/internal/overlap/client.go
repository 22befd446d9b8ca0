package overlap

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// command is a request to a testee.
type command struct {
	testee.Request
	// The client reads the count for its reply at since or later, and that count may end at mayCount at the latest.
	since, mayCount time.Duration
	// keeps is how many keeps of its lock the servers had confirmed when it was sent.
	keeps       int
	isConfirmed bool
}

// commandID names a command among those of all testees.
type commandID struct {
	testee string
	id     int
}

// users is what a transcript says about the users of a client.
type users struct {
	servers
	open    map[commandID]*command
	locks   map[commandID]*lease // by the command that has handed the lock out
	letGo   map[commandID]bool
	overlap bool
}

// ProvenOfClient reports whether a client has given a lock two holders in a way that no stall can explain (SPEC.md 13.11):
//
//   - It has handed out a lock that no server has granted, or one grant twice.
//   - It has counted on a lock beyond the end of a lease that a server may have.
//   - It has released a lock that its user still had. A block may do so, after it has ended the work (SPEC.md 13.32).
//
// A late report of a loss is not among these. A transcript proves nothing if a server has sent anything but whole answers.
func ProvenOfClient(events []report.Event) bool {
	u := &users{servers: newServers(), open: map[commandID]*command{}, locks: map[commandID]*lease{}, letGo: map[commandID]bool{}}
	for _, e := range events {
		isOfServer := strings.HasPrefix(e.Conn, "server ")
		switch {
		case e.Kind == report.Note:
		case isOfServer && e.Kind == report.Received:
			u.released(u.read(e))
		case isOfServer && !u.answered(e):
			return false
		case isOfServer:
			u.raiseCounts(e.At)
		case e.Kind == report.Sent:
			u.commanded(e)
		default:
			u.replied(e)
		}
	}
	return u.overlap
}

// released notes that a server has read the release of a lease, if that is not nil.
func (u *users) released(l *lease) {
	for id, held := range u.locks {
		if held == l && !u.letGo[id] && !l.isAmbiguous {
			u.overlap = true
		}
	}
}

func (u *users) commanded(e report.Event) {
	c := &command{since: e.At}
	if json.Unmarshal([]byte(e.Text), &c.Request) != nil {
		return
	}
	u.open[commandID{e.Conn, c.ID}] = c
	if l := u.locks[commandID{e.Conn, c.Lock}]; l != nil {
		c.mayCount, c.keeps = l.end, l.keeps
	}
	switch c.Do {
	case "release", "detach", "forget":
		u.letGo[commandID{e.Conn, c.Lock}] = true
	case "cancel":
		u.letGo[commandID{e.Conn, c.Call}] = true
	case "enter":
		u.letGo[commandID{e.Conn, c.ID}] = true
	}
}

// raiseCounts allows the replies that are still to come to count on an answer that a server is sending.
// A keep can't succeed before a server has confirmed it.
func (u *users) raiseCounts(now time.Duration) {
	for id, c := range u.open {
		switch l := u.locks[commandID{id.testee, c.Lock}]; {
		case l == nil:
		case c.Do == "keep" && !c.isConfirmed && l.keeps > c.keeps:
			c.isConfirmed, c.since, c.mayCount = true, now, l.end
		default:
			c.mayCount = max(c.mayCount, l.end)
		}
	}
}

func (u *users) replied(e report.Event) {
	var r testee.Reply
	if json.Unmarshal([]byte(e.Text), &r) != nil {
		return
	}
	id := commandID{e.Conn, r.ID}
	c := u.open[id]
	delete(u.open, id)
	switch {
	case c == nil || !r.OK:
	case (c.Do == "acquire" || c.Do == "enter") && c.Key != nil && r.Token != "":
		u.handedOut(id, c, r)
	case (c.Do == "keep" || c.Do == "lock" && r.Held != nil && *r.Held) && u.locks[commandID{e.Conn, c.Lock}] != nil:
		u.counted(r, c.since, c.mayCount)
	}
}

func (u *users) handedOut(id commandID, c *command, r testee.Reply) {
	token, _ := strconv.ParseUint(r.Token, 10, 64)
	l := u.leases[leaseID{*c.Key, token}]
	if l == nil {
		u.overlap = true
		return
	}
	isShared := slices.Contains(slices.Collect(maps.Values(u.locks)), l)
	if (isShared || l.isReleased && !u.letGo[id]) && !l.isAmbiguous {
		u.overlap = true
	}
	u.locks[id] = l
	u.counted(r, l.granted, l.latestEnd)
}

// counted checks the count of a reply, which the client has read at since or later. A stall can delay the timer that ends a
// lock, but it leaves no time on a count.
func (u *users) counted(r testee.Reply, since, mayCount time.Duration) {
	if r.ExpiresInMS == nil || *r.ExpiresInMS <= 0 {
		return
	}
	left := time.Duration(*r.ExpiresInMS * float64(time.Millisecond))
	if since+left > mayCount+suite.Way {
		u.overlap = true
	}
}
