package workload

import (
	"slices"

	"github.com/stile-lock/stile/protocol"
)

// isLimit reports whether an active node refuses an acquire with this code because of a limit (SPEC.md 6.4, 10.5).
func isLimit(code protocol.Code) bool {
	return code == protocol.CodeNoRoom || code == protocol.CodeQueueFull || code == protocol.CodeOverQuota
}

// holdings are the locks that a client holds for long. A target that is full grants nothing, and the history would
// have nothing to judge. So at a limit of the target the client halves its holdings, and keeps them at that size.
type holdings struct {
	locks  []lock // the oldest first
	capped bool
	most   int // if capped
}

func (h *holdings) add(locks ...lock) { h.locks = append(h.locks, locks...) }

// limitReached sets the size. Only the first call counts, because a try of released keys also fills the target.
func (h *holdings) limitReached() {
	if !h.capped {
		h.capped, h.most = true, (len(h.locks)+1)/2
	}
}

// takeOldest removes the locks that the client is to release: as many as usual, or at a limit those that are too many.
func (h *holdings) takeOldest(usual int) []lock {
	count := min(usual, len(h.locks))
	if h.capped {
		count = max(len(h.locks)-h.most, 0)
	}
	oldest := slices.Clone(h.locks[:count])
	h.locks = h.locks[count:]
	return oldest
}
