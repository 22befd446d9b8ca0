package cli

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// nodeName is an address by which stile status shows a node.
type nodeName struct {
	addr string
	id   int
	node string // the node's address for clients
}

// namesOf returns the addresses of the nodes that have answered, and those of their peers.
func namesOf(nodes []adminapi.Answer[adminapi.Status]) (names []nodeName) {
	for _, n := range nodes {
		s := n.Got
		if s == nil {
			continue
		}
		names = append(names, nodeName{s.Addr, s.Cluster.ID, s.Addr}, nodeName{hostPortOf(n.Addr), s.Cluster.ID, s.Addr})
		for _, p := range s.Cluster.Peers {
			names = append(names, nodeName{p.Addr, p.ID, p.Addr})
		}
	}
	return names
}

// fits reports whether a user's text is the address, or its host.
func (n nodeName) fits(text string) bool {
	host, _, _ := net.SplitHostPort(n.addr) // "" without a port
	return strings.EqualFold(n.addr, hostPortOf(text)) || host != "" && strings.EqualFold(host, strings.Trim(text, "[]"))
}

// idOf returns the id of the one node that has an address or a host.
func idOf(text string, nodes []adminapi.Answer[adminapi.Status]) (uint8, error) {
	names := namesOf(nodes)
	fitting := slices.DeleteFunc(slices.Clone(names), func(n nodeName) bool { return !n.fits(text) })
	if len(fitting) == 0 {
		return 0, failed(ExitFailure, "no node has the address %s: give one of %s", shown.Text(text), listOf(names))
	}
	if slices.ContainsFunc(fitting, func(n nodeName) bool { return n.id != fitting[0].id }) {
		return 0, failed(ExitFailure, "%s fits several nodes: give the address or the id of one of %s", shown.Text(text), listOf(fitting))
	}
	return uint8(fitting[0].id), nil
}

// listOf names each node once.
func listOf(names []nodeName) string {
	var list []string
	for _, n := range names {
		list = append(list, shown.Text(n.node)+" (id "+strconv.Itoa(n.id)+")")
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), ", ")
}
