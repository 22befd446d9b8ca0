package cluster

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/suite"
)

// answering returns a node that answers one acquire. The answer has %s for the key.
func answering(t *testing.T, id int, answer string) *rig.Node {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		defer func() { _ = nc.Close() }()
		in := bufio.NewScanner(nc)
		if in.Scan() {
			_, _ = fmt.Fprintf(nc, answer+"\n", strings.Fields(in.Text())[1])
		}
	}()
	return &rig.Node{ID: id, Advertise: ln.Addr().String()}
}

func TestANodeAtALimitServes(t *testing.T) {
	for answer, want := range map[string]int{
		"A %s 1 1": 1, "E A %s no-room": 1, "E A %s over-quota max-held": 1, "E A %s no-active": 0, "E A %s stopping": 0,
	} {
		first := answering(t, 1, answer)
		standby := answering(t, 2, "M A %s "+first.Advertise)
		f := &faults{scenario: &scenario{w: &suite.World{}, t: &target{}}}
		active, seen := f.askNodes([]*rig.Node{first, standby})
		if active != want {
			t.Errorf("the active node is %d, want %d: %s", active, want, seen)
		}
	}
}
