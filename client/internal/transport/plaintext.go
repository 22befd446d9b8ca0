package transport

import (
	"slices"
	"sync"

	"github.com/stile-lock/stile/client/internal/machine"
)

// PlaintextRule keeps a secret on this machine unless the connection has TLS (SPEC.md 13.35). A client with the option
// Plaintext has no such rule.
type PlaintextRule struct {
	Warn func(text string, attrs ...any)

	warnedOf sync.Map // addresses that the user has given
}

// allowed returns the targets that may get the secret in clear text. It fails if there is none.
func (r *PlaintextRule) allowed(address machine.Address, targets []string) ([]string, error) {
	local := slices.DeleteFunc(slices.Clone(targets), isBeyondLoopback)
	if len(local) == 0 {
		return nil, r.refuse(address)
	}
	if len(local) < len(targets) {
		r.warnOnce(address)
	}
	return local, nil
}

func (r *PlaintextRule) refuse(address machine.Address) error {
	r.warnOnce(address)
	return machine.ErrNeedsTLS
}

func (r *PlaintextRule) warnOnce(address machine.Address) {
	_, hasWarned := r.warnedOf.LoadOrStore(address.Text, true)
	if !hasWarned {
		r.Warn("stile: an address beyond loopback is skipped", "addr", address.Text, "reason", machine.ErrNeedsTLS)
	}
}

func isBeyondLoopback(target string) bool {
	address, err := machine.ParseAddress(target)
	return err != nil || !address.IsLocal()
}
