package clusterloop

import (
	"context"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// environment is the contract.Environment and the contract.Table of a member. It is called only during a pass.
type environment struct {
	*transport.Mesh
	Node
	loop *Loop
}

func (env environment) Send(peer uint8, payload []byte) { env.Mesh.Send(peer, payload) }

func (env environment) Log(level slog.Level, text string, attrs []slog.Attr) {
	for _, a := range attrs {
		if a.Key == "peer" {
			env.loop.logAboutPeer(uint8(a.Value.Int64()), level, text, attrs...)
			return
		}
	}
	env.loop.cfg.Log.LogAttrs(context.Background(), level, text, attrs...)
}

func (env environment) Fail(reason string) { env.loop.fail(reason) }

func (env environment) Done() { close(env.loop.mayEnd) }

func (env environment) SetMode(mode contract.Mode, active string) {
	env.loop.cfg.Log.Debug("mode set", slog.String("mode", mode.String()), slog.String("active", active))
	env.Node.SetMode(mode, active)
}
