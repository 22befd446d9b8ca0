package adminapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// A node's list of problems also has those of its peers, each as "node ID at ADDRESS" and a text. Several nodes report
// the same one, and the fields of the peer or its own list may tell of it too.

// sortProblems returns the problems that only this node reports, and adds those of a peer's disk to links. nodes
// has all answers.
func (s *Status) sortProblems(nodes []Answer[Status], links *reports) (own []string) {
	for _, text := range s.Problems {
		peer, about := s.subjectOf(text)
		switch {
		case peer != nil && peer.tellsOf(about):
		case peer != nil && isOfDisk(about):
			if !hasProblems(nodes, peer.Addr) {
				links.add(peer.Addr+" "+shown.Text(about), s.Addr)
			}
		default:
			own = append(own, fmt.Sprintf("%s: %s", s.Addr, shown.Text(text)))
		}
	}
	return own
}

// subjectOf returns the peer that a problem is about, or nil, and the text after the peer's name.
func (s *Status) subjectOf(text string) (*Peer, string) {
	for i, p := range s.Cluster.Peers {
		about, isAbout := strings.CutPrefix(text, fmt.Sprintf("node %d at %s ", p.ID, p.Addr))
		if isAbout {
			return &s.Cluster.Peers[i], about
		}
	}
	return nil, text
}

// tellsOf reports whether the peer's fields say the same. ProblemsOf prints these fields, because an account sees no problems.
func (p *Peer) tellsOf(about string) bool {
	if strings.HasPrefix(about, "is unreachable") {
		return !p.Reachable
	}
	return p.Problem != "" && strings.HasSuffix(about, p.Problem)
}

func isOfDisk(about string) bool {
	return strings.HasPrefix(about, "is short of disk space") || strings.HasPrefix(about, "can't store its state")
}

// hasProblems reports whether the node at an address has answered, with problems of its own.
func hasProblems(nodes []Answer[Status], addr string) bool {
	return slices.ContainsFunc(nodes, func(n Answer[Status]) bool {
		return n.Got != nil && n.Got.Addr == addr && slices.ContainsFunc(n.Got.Problems, n.Got.isOwn)
	})
}

func (s *Status) isOwn(problem string) bool {
	peer, _ := s.subjectOf(problem)
	return peer == nil
}

// reachesActive is false for a standby that knows of the active node only through another node.
func (s *Status) reachesActive() bool {
	return !slices.ContainsFunc(s.Cluster.Peers, func(p Peer) bool { return p.ID == s.Cluster.Active && !p.Reachable })
}

// onlyStandbys returns "a is a standby" or "a and b are standbys", or "" unless all these nodes redirect clients.
func onlyStandbys(all []*Status) string {
	var addrs []string
	for _, s := range all {
		if s.Cluster.Mode != "redirect" {
			return ""
		}
		addrs = append(addrs, s.Addr)
	}
	if len(addrs) == 1 {
		return addrs[0] + " is a standby"
	}
	return strings.Join(addrs, " and ") + " are standbys"
}
