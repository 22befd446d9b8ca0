package admit

import (
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// SoftBreak is Break for a soft break (SPEC.md 7.6); see [locktable.Shard.SoftBreak].
func (s *Shard) SoftBreak(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	if s.Mode != contract.Serve {
		return 0, 0, false
	}
	holder, next = s.Table.SoftBreak(now, key, token, by)
	return holder, next, true
}
