package admit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/contract"
)

func TestAReloadWaitsForTheEndOfAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30")
	g.setMode(contract.Freeze)
	g.setAccounts("keys: other")
	during := fmt.Sprint(g.answers)
	g.setMode(contract.Serve)
	if during != "[]" || len(g.answers) != 1 || !strings.HasPrefix(g.answers[0], "forbidden") {
		t.Errorf("the answers are %s during the handoff, and %q after it", during, g.answers)
	}
}
