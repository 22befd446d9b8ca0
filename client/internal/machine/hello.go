package machine

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// greetAgainAfter is how long a hello without the profile value is believed (SPEC.md 13.20).
const greetAgainAfter = 3 * time.Second

// profiles is a set of those profiles that change what the client sends.
type profiles uint8

const (
	profileKeep profiles = 1 << iota
	profileResume
	profileShare
	profileValue
	profileCluster

	profileCore profiles = 0 // every server has it
)

func profilesOf(ans *answer) profiles {
	var set profiles
	for bit, name := range [...]string{"keep", "resume", "share", "value", "cluster"} {
		if ans.HasProfile(name) {
			set |= 1 << bit
		}
	}
	return set
}

// hello is the part of a connection that learns the server's profiles. It owns the H.
type hello struct {
	conn       *Conn
	node       string // the address that the server gives as its own, if it has the profile hello
	profiles   profiles
	askedAt    Time // when the request was sent that told them
	answeredAt Time
	isPending  bool
}

func (n *Conn) speaks(needs profiles) bool { return n.hello.profiles&needs == needs }

func (h *hello) send() {
	n := h.conn
	secret := n.Plan().SecretFor(n.IsListed(), n.isSecure)
	h.isPending = true
	n.out = protocol.AppendHello(n.out, []byte(n.m.settings.Name), []byte(secret))
	n.sent(n.m.newRequest(protocol.OpHello, protocol.Version, h))
}

func (h *hello) answered(r *request, ans *answer) {
	n := h.conn
	switch {
	case ans.Op == protocol.OpHello:
		h.node = string(ans.Addr)
		h.profiles = profilesOf(ans)
	case ans.isError(protocol.CodeUnknownOp):
		// The server speaks only core.
	case ans.Op == protocol.OpError:
		err := fmt.Errorf("hello refused: %w", n.m.refusalOf(ans))
		n.m.log(slog.LevelWarn, "stile: "+err.Error(), "addr", n.Address().Text)
		n.Closed(err)
		return
	default:
		n.violated("a redirect in answer to a hello")
		return
	}
	h.askedAt = r.sent
	h.answeredAt = n.m.now
	h.isPending = false
	if n.state != connGreeting {
		n.m.offerConnections()
		return
	}
	n.state = connLive
	n.m.timers.stop(&n.dial.timer)
	n.endpoint.becameLive()
}

func (*hello) dropped(*request, error) {}

// mayLearnValue says hello again to a server without the profile value, which a cluster gains when its
// version rises. It does so if the last hello is old, or if a cluster was asked for it before since. It
// reports whether an answer is pending.
func (h *hello) mayLearnValue(since Time) bool {
	n := h.conn
	isOld := n.m.now-h.answeredAt > greetAgainAfter
	mayHaveRisen := n.speaks(profileCluster) && h.askedAt < since
	isInDoubt := isOld || mayHaveRisen
	if n.speaks(profileValue) || !isInDoubt {
		return false
	}
	if !h.isPending {
		h.send()
	}
	return true
}

// lacksValue takes the refusal of r for a hello without the profile value.
func (h *hello) lacksValue(r *request) {
	h.profiles &^= profileValue
	h.answeredAt = h.conn.m.now
	h.askedAt = max(h.askedAt, r.sent)
}
