package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

func TestHandoffFindsANodeByItsAddress(t *testing.T) {
	peers := []adminapi.Peer{{ID: 4, Addr: "b:1"}, {ID: 5, Addr: "b:3"}, {ID: 6, Addr: "[::1]:1"}}
	nodes := []adminapi.Answer[adminapi.Status]{
		{Addr: "unreachable:2"},
		{Addr: "https://admin:2", Got: &adminapi.Status{Addr: "a:1", Cluster: adminapi.Cluster{ID: 3, Peers: peers}}},
	}
	for text, want := range map[string]string{
		"a:1": "3 <nil>", "A": "3 <nil>", "admin:2": "3 <nil>", "https://admin:2": "3 <nil>", "b:3": "5 <nil>", "[::1]:1": "6 <nil>", "::1": "6 <nil>",
		"b":   "b fits several nodes: give the address or the id of one of b:1 (id 4), b:3 (id 5)",
		"a:9": "no node has the address a:9: give one of [::1]:1 (id 6), a:1 (id 3), b:1 (id 4), b:3 (id 5)",
	} {
		got := fmt.Sprintln(idOf(text, nodes))
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", text, got, want)
		}
	}
}
