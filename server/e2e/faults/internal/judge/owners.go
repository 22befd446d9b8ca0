package judge

import (
	"fmt"
	"strings"
)

// checkOwners demands that the lists of keys, the history and the audit logs name the client and the
// account that acquired each grant.
func (c *checker) checkOwners() {
	shown := c.holders
	for _, l := range c.allLines() {
		source := fmt.Sprintf("node %d's %s", l.Node, l.Source)
		shown = append(shown, Holder{Source: source, Token: l.Token, Account: l.Account, Client: l.Client, Seen: l.Seen})
	}

	clientOf := map[string]string{}
	callerOf := map[string]string{}
	for _, h := range shown {
		g := c.byToken[h.Token]
		if g == nil {
			continue
		}
		plausible := h.Client != "" && strings.Contains(h.Client, c.Clients[g.Caller])
		if plausible && clientOf[g.Caller] == "" && callerOf[h.Client] == "" {
			clientOf[g.Caller] = h.Client
			callerOf[h.Client] = g.Caller
		}
		if !plausible || h.Client != clientOf[g.Caller] || h.Account != g.Caller {
			c.find(about(WrongOwner, g, h.Seen, "%s names the client %q and the account %q for %v", h.Source, h.Client, h.Account, g), 0)
		}
	}
}
