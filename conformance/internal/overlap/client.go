package overlap

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/testee"
)

// Finding is a way to two holders that a client has opened.
type Finding struct {
	Expected, Seen string
	Key            string
	// IsProven says that no stall can explain it.
	IsProven bool
	// first and last are the positions in the transcript at which its proof begins and ends.
	first, last int
}

// command is a request to a testee.
type command struct {
	testee.Request
	at       time.Duration
	position int
	// isGivenUp says that the client may release the command's lock without a further command.
	isGivenUp bool
	// hasStopped says that the user of the command's lock has ended the work, or was told to. That may precede the reply.
	hasStopped bool
}

// commandID names a command among those of all testees.
type commandID struct {
	testee string
	id     int
}

// users is what a transcript says about the users of a client.
type users struct {
	servers
	now      time.Duration
	position int
	commands map[commandID]*command
	holders  map[commandID]*holder // by the command that has handed the lock out
	finding  *Finding
}

// ProvenOfClient reports whether OfClient finds something that no stall can explain.
func ProvenOfClient(events []report.Event) bool {
	f := OfClient(events)
	return f != nil && f.IsProven
}

// OfClient returns the first proven finding in a client's transcript, or else the first other one, or nil. These are proven (SPEC.md 13.11):
//
//   - The client has handed out a lock that no server has granted, that it has released, or that others may share against its user's will.
//   - It has given one grant to two users.
//   - It has counted on a lock beyond the end of a lease that a server may have.
//   - It has released a lock that its user still had, or had passed on. A block may do so, after it has ended the work (SPEC.md 13.32).
//
// A late timer can explain a late report of a loss, and a call for several keys that succeeds just after one of them was lost.
// A transcript shows nothing if a server has sent anything but whole answers.
func OfClient(events []report.Event) *Finding {
	u := &users{servers: newServers(), commands: map[commandID]*command{}, holders: map[commandID]*holder{}}
	for i, e := range events {
		u.now = e.At
		u.position = i + 1
		switch {
		case e.Kind == report.Note:
		case isOfServer(e) && e.Kind == report.Received:
			u.released(u.read(u.position, e))
		case isOfServer(e):
			isWhole := u.answered(u.position, e)
			if !isWhole {
				return nil
			}
		case e.Kind == report.Sent:
			u.commanded(e)
		default:
			u.replied(e)
		}
	}
	return u.finding
}

func isOfServer(e report.Event) bool { return strings.HasPrefix(e.Conn, "server ") }

// prove notes a proven finding about the lock that a command has asked for.
func (u *users) prove(acquire *command, expected, seen string, args ...any) {
	if u.finding != nil && u.finding.IsProven {
		return
	}
	u.finding = nil
	u.suspect(acquire, *acquire.Key, expected, seen, args...)
	u.finding.IsProven = true
}

// suspect notes a finding that a stall can explain.
func (u *users) suspect(acquire *command, key, expected, seen string, args ...any) {
	if u.finding == nil {
		u.finding = &Finding{Expected: expected, Seen: fmt.Sprintf(seen, args...), Key: key, first: acquire.position, last: u.position}
	}
}

func (u *users) commanded(e report.Event) {
	c := &command{at: e.At, position: u.position}
	if json.Unmarshal([]byte(e.Text), &c.Request) != nil {
		return
	}
	u.commands[commandID{e.Conn, c.ID}] = c
	c.isGivenUp = c.Do == "enter"
	cancelled := u.commands[commandID{e.Conn, c.Call}]
	if c.Do == "cancel" && cancelled != nil {
		cancelled.isGivenUp = true
	}
	h := u.holders[commandID{e.Conn, c.Lock}]
	endsWork := c.Do == "release" || c.Do == "forget" || c.Do == "detach"
	if h == nil || !endsWork {
		return
	}
	h.acquire.hasStopped = true
	if c.Do != "detach" && !h.isDetached {
		h.acquire.isGivenUp = true
	}
}

func (u *users) replied(e report.Event) {
	var r testee.Reply
	if json.Unmarshal([]byte(e.Text), &r) != nil {
		return
	}
	lost := u.commands[commandID{e.Conn, r.Lock}]
	if lost != nil {
		lost.hasStopped = true
	}
	id := commandID{e.Conn, r.ID}
	c := u.commands[id]
	if c == nil || !r.OK {
		return
	}
	h := u.holders[commandID{e.Conn, c.Lock}]
	switch {
	case (c.Do == "acquire" || c.Do == "enter") && c.Key != nil && r.Token != "":
		u.handedOut(id, c, r)
	case c.Do == "resume" && c.Key != nil:
		u.resumed(id, c, r)
	case c.Do == "acquire_all":
		u.handedOutAll(c)
	case h == nil || h.isDetached:
	case c.Do == "detach":
		h.isDetached = true
	case c.Do == "keep" && !h.acquire.hasStopped:
		u.counted(h, r, h.lease.confirmedSince(c.at))
	case c.Do == "lock":
		u.questioned(h, c, r)
	}
}

func (u *users) questioned(h *holder, question *command, r testee.Reply) {
	if r.Held != nil && *r.Held {
		u.counted(h, r, question.at)
	}
	if !h.acquire.hasStopped {
		u.stillUntold(h, question)
	}
}
