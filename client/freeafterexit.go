package client

import (
	"errors"
	"time"

	"github.com/stile-lock/stile/client/internal/lifeline"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
)

// FreeAfterExit has the servers free this client's locks delay after its process has ended, for
// instance by kill -9 or a crash, instead of at the end of their leases. The delay may be 0. Records
// of [Client.RunOnce] and detached locks stay.
//
// The client keeps one idle connection more to each address, which only the kernel closes in order,
// at the end of the process. These connections outlast [Client.Close] while a lock is neither released
// nor expired. A process that is paused or cut off keeps its locks for their leases. Behind a proxy, with a [Dialer], or with
// servers without the profile "exit", the [Logger] gets one warning and the lease decides.
//
// Choose a delay that covers work that outlives the process, such as a child process or an SQL
// statement that is still running. A transparent proxy that keeps both address and port can pass
// for the end of the process, and so does [syscall.Exec]. The fencing token covers all these cases.
func FreeAfterExit(delay time.Duration) Option {
	return func(c *config) {
		c.freeAfterExit = true
		c.exitDelay = machine.RoundUp(delay)
		err := checkDuration("FreeAfterExit", delay)
		if err != nil {
			c.err = err
		}
	}
}

func (c *Client) openLifelines(planner *transport.Planner) {
	cfg := &c.cfg
	if !cfg.freeAfterExit {
		return
	}
	if cfg.dialLifeline == nil {
		// Such a connection is not bound first, and its owner could close it in order.
		cfg.logQueue.Warn(lifeline.NoLifeline, "reason", errors.New("the client has a Dialer, and a lifeline needs a socket of the client's own"))
		return
	}
	c.lifelines = lifeline.New(lifeline.Settings{
		Name:           cfg.name,
		Tie:            cfg.noncePrefix,
		NewTie:         func() []byte { return newNoncePrefix(true) },
		Delay:          cfg.exitDelay,
		ConnectTimeout: cfg.connectTimeout,
		Planner:        planner,
		Dial:           cfg.dialLifeline,
		Log:            cfg.logQueue,
		NewServerError: newServerError,
	}, c.addresses)
}
