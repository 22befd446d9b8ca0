package client

import (
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/stile-lock/stile/client/internal/machine"
)

// handle finds out whether the program still refers to a lock that is renewed by default.
//
// The client itself refers to each [lockState], so the program gets a [Lock] of its own. A weak pointer is slow
// to make, and most locks end before their first renewal. So the handle is strong until then.
type handle struct {
	strong atomic.Pointer[Lock]
	weak   weak.Pointer[Lock] // it is used only within a step

	isContextTaken atomic.Bool // see isForgotten
}

// handedOut returns the Lock for the caller of an acquire. l may be nil.
func (l *Lock) handedOut(p *params) *Lock {
	if l == nil || !p.RenewsByDefault {
		return l
	}
	ofProgram := &Lock{l.lockState}
	l.handle.strong.Store(ofProgram)
	return ofProgram
}

// startCollections is needed in a small program. Go collects garbage every two minutes, but only after a first collection.
var startCollections = sync.OnceFunc(func() { go runtime.GC() })

// isForgotten is called within the step of each default renewal.
//
// Go frees a variable after its last use, so work that only waits for a context refers to no Lock, and may not even refer
// to the context. A lock whose context the program has taken therefore never counts as forgotten.
func isForgotten(g *machine.Grant) bool {
	h := &lockOf(g).handle
	if h.isContextTaken.Load() {
		return false
	}
	ofProgram := h.strong.Swap(nil)
	if ofProgram != nil {
		h.weak = weak.Make(ofProgram)
		startCollections()
		return false
	}
	isHandedOut := h.weak != weak.Pointer[Lock]{}
	return isHandedOut && h.weak.Value() == nil
}
