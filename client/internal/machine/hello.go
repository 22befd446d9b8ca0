package machine

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/protocol"
)

// profiles is a set of those profiles that change what the client sends.
type profiles uint8

const (
	profileKeep profiles = 1 << iota
	profileResume
	profileShare
	profileValue

	profileCore profiles = 0 // every server has it
)

func profilesOf(ans *answer) profiles {
	var set profiles
	for bit, name := range [...]string{"keep", "resume", "share", "value"} {
		if ans.HasProfile(name) {
			set |= 1 << bit
		}
	}
	return set
}

// hello is the part of a connection that learns the server's profiles. It owns the H.
type hello struct {
	conn     *Conn
	node     string // the address that the server gives as its own, if it has the profile hello
	profiles profiles
}

func (n *Conn) speaks(needs profiles) bool { return n.hello.profiles&needs == needs }

func (h *hello) send() {
	n := h.conn
	secret := n.Plan().SecretFor(n.IsListed(), n.isSecure)
	n.out = protocol.AppendHello(n.out, []byte(n.m.settings.Name), []byte(secret))
	n.sent(n.m.newRequest(protocol.OpHello, protocol.Version, h))
}

func (h *hello) answered(_ *request, ans *answer) {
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
	n.state = connLive
	n.m.timers.stop(&n.dial.timer)
	n.endpoint.becameLive()
}

func (*hello) dropped(*request, error) {}
