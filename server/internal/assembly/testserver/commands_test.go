package testserver

import (
	"io"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

func FuzzCommand(f *testing.F) {
	for _, line := range []string{"break door", "\ufeffheld a\r", "held a b", "kill 1", "kill -", "quit now", "restart", "", "x\ny"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		c, err := parseCommand(line)
		if answer := Answer("", err); strings.ContainsAny(answer, "\r\n") {
			t.Errorf("the answer %q is not one line", answer)
		}
		if err != nil {
			return
		}
		if !strings.Contains(Help, "\n  "+c.name+" ") {
			t.Errorf("%q is not in the help", c.name)
		}
		if takesKey := strings.Contains(Help, "\n  "+c.name+" KEY"); takesKey != protocol.ValidKey([]byte(c.key)) {
			t.Errorf("%s has the key %q", c.name, c.key)
		}
	})
}

func TestFlagsOverrideTheDefaultsInAnySpelling(t *testing.T) {
	s, err := New(new(Loopback), 1, []string{"--log_level=ERROR", "--Replication=Quorum"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.durability != contract.Quorum {
		t.Error("the node is not in quorum mode")
	}
}
