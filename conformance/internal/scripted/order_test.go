package scripted

import (
	"testing"

	"github.com/stile-lock/stile/conformance/suite"
)

// A step that has seen a line in the log may cause the next one, which must not use up the rule of the first.
func TestALineHasItsRuleBeforeItIsInTheLog(t *testing.T) {
	inScenario(t, func(w *suite.World) error {
		n := New(w)
		s, err := n.NewServer()
		if err != nil {
			t.Fatal(err)
		}
		isLogEmpty := func() bool { return len(n.Lines(func(*Entry) bool { return true })) == 0 }
		s.OnIf("A", isLogEmpty, Say("T KEY", 0))
		got := dial(t, s).ask(t, "A door 0 30")
		if got != "T door" {
			t.Errorf("the line was in the log before its rule was chosen: it was answered %q", got)
		}
		return nil
	})
}
