package admit

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
)

func TestATagSurvivesItsReason(t *testing.T) {
	for _, why := range []reason{plain, accountAtMaxHeld} {
		for _, tag := range []uint64{0, 6, 1<<62 - 1} {
			if got := TagOf(why.tag(tag)); got != tag {
				t.Errorf("with the reason %d, the tag %d comes back as %d", why, tag, got)
			}
		}
	}
}

func TestTheTextsOfRefusals(t *testing.T) {
	n := newRig(t, ", max-held: 3, max-waiting: 4").node
	a, removed := n.Accounts.Named("a"), n.Accounts.Named("b")
	for _, tt := range []struct {
		account *accounts.Account
		code    protocol.Code
		why     reason
		want    string // a part of the text; "" for no text
	}{
		{a, protocol.CodeOverQuota, accountAtMaxHeld, "max-held (3)"},
		{a, protocol.CodeOverQuota, plain, "max-waiting (4)"},
		{a, protocol.CodeForbidden, plain, "no right"},
		{removed, protocol.CodeForbidden, plain, "was removed"},
		{nil, protocol.CodeOverQuota, plain, ""},
		{a, protocol.CodeQueueFull, plain, ""},
		{a, protocol.CodeNoActive, plain, ""},
	} {
		got := n.Explain(tt.account, tt.code, tt.why.tag(1))
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%v with the reason %d has the text %q, want %q", tt.code, tt.why, got, tt.want)
		}
	}
}
