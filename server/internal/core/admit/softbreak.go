package admit

import (
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// SoftBreak is Break for a soft break (SPEC.md 7.6); see [locktable.Shard.Revoke].
func (m *ByMode) SoftBreak(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	if m.Mode != contract.Serve {
		return 0, 0, false
	}
	holder, next = m.Table.Revoke(now, key, token, by)
	return holder, next, true
}
