package top

import (
	"strings"
	"testing"
	"time"
)

// The nodes tell an account no counts, which must not look like a rate of 0.
func TestAnAccountSeesNoRates(t *testing.T) {
	m := newTest()
	for _, at := range []time.Time{start, start.Add(time.Second)} {
		s := active(at, 0, time.Minute)
		s.nodes[0].Got.Account = "billing"
		m.take(&s)
	}
	lineOf(t, m, "Only account billing is shown")
	if _, line := lineOf(t, m, "a0:1"); strings.Contains(line, "0.0") {
		t.Error(line)
	}
}
