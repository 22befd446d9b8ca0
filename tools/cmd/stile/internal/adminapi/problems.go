package adminapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// Problems of a cluster, as reported by its nodes. Text from nodes is escaped by
// shown.Text.
type Problems struct {
	Cluster []string // no node serves, or several do
	Errors  []string // of requests to admin servers
	Nodes   []string // reported by nodes about themselves
	Links   []string // reported by nodes about their peers
}

// All returns every problem, the most important ones first.
func (p *Problems) All() []string {
	return slices.Concat([]string{}, p.Cluster, p.Errors, p.Nodes, p.Links)
}

// ProblemsOf derives the problems from the nodes' status.
func ProblemsOf(nodes []Answer[Status]) *Problems {
	p := new(Problems)
	answered := map[string]bool{} // by address
	for _, n := range nodes {
		if n.Got != nil {
			answered[n.Got.Addr] = true
		}
	}
	var serving []*Status
	var idle, unanswered, active, unready []string
	incompatible := map[string]bool{} // by address: of peers of a node that serves
	var links reports
	var seen []*Status
	for _, n := range Distinct(nodes) {
		if n.Err != nil {
			p.Errors = append(p.Errors, n.Err.Error())
			continue
		}
		s := n.Got
		seen = append(seen, s)
		if s.Serves() {
			serving = append(serving, s)
		}
		p.Nodes = append(p.Nodes, s.sortProblems(nodes, &links)...)
		if why := s.Unready(); why != "" {
			unready = append(unready, s.Addr+" is not ready: "+why)
		}
		if s.Cluster.Role == "active" && !s.Serves() {
			what := "but clients are " + s.Cluster.ClientsAre()
			if s.Stopping {
				what = "and shutting down"
			}
			idle = append(idle, fmt.Sprintf("%s is active, %s", s.Addr, what))
		}
		if a := s.ActiveAddr(); a != "" && !answered[a] && !slices.Contains(active, a) {
			active = append(active, a)
		}
		for _, peer := range s.Cluster.Peers {
			if peer.Incompatible && s.Serves() {
				incompatible[peer.Addr] = true
			}
			if !answered[peer.Addr] && !slices.Contains(unanswered, peer.Addr) {
				unanswered = append(unanswered, peer.Addr)
			}
			text := "unreachable"
			if peer.Problem != "" {
				text = cmp.Or(peer.Cause, peer.Problem)
			} else if peer.Reachable {
				continue
			}
			links.add(peer.Addr+": "+shown.Text(text), s.Addr)
		}
	}
	p.Links = links.lines()
	wrong := ""
	switch {
	case len(answered) == 0: // only the errors are known
	case len(serving) == 0 && len(idle) > 0:
		wrong = "no node serves clients: " + strings.Join(idle, ", and ")
	case len(p.Errors) == 0 && len(active) > 0 && onlyStandbys(seen) != "":
		wrong = fmt.Sprintf("%s; the active node is %s, which %s", onlyStandbys(seen), strings.Join(active, " or "), whyUnanswered(nodes, unanswered, true))
	case len(serving) == 0 && len(active) > 0:
		wrong = fmt.Sprintf("no node that answered serves clients: the active node is %s, which %s", strings.Join(active, " or "), whyUnanswered(nodes, unanswered, true))
	case len(serving) == 0 && len(unanswered) > 0:
		wrong = fmt.Sprintf("no node that answered serves clients or knows the active node; %s %s", strings.Join(unanswered, " and "), whyUnanswered(nodes, unanswered, false))
	case len(serving) == 0:
		wrong = "no node serves clients"
	}
	if wrong != "" {
		p.Cluster = append(p.Cluster, wrong)
	}
	p.Cluster = append(p.Cluster, tooMany(serving, incompatible)...)
	if len(serving) > 0 || len(active) > 0 { // otherwise no node can be ready
		p.Nodes = append(unready, p.Nodes...)
	}
	return p
}

// tooMany explains why several nodes serve at the same time. Only nodes that list each
// other in --peers find each other when a partition ends.
func tooMany(serving []*Status, incompatible map[string]bool) (wrong []string) {
	var clusters [][]*Status // nodes connected by their lists of peers
	for _, s := range serving {
		mine := []*Status{s}
		var others [][]*Status
		for _, c := range clusters {
			if slices.ContainsFunc(c, func(o *Status) bool { return s.lists(o) || o.lists(s) }) {
				mine = append(c, mine...)
			} else {
				others = append(others, c)
			}
		}
		clusters = append(others, mine)
	}
	var strangers []string
	for _, c := range clusters {
		strangers = append(strangers, c[0].Addr)
		if len(c) == 1 {
			continue
		}
		var addrs []string
		lacks := "" // which list lacks a node
		for _, s := range c {
			addrs = append(addrs, s.Addr)
			for _, o := range c {
				if o.lists(s) && !s.lists(o) {
					lacks = fmt.Sprintf("%s is missing in the --peers of %s", o.Addr, s.Addr)
				}
			}
		}
		both := strings.Join(addrs, " and ") + " serve clients at the same time"
		switch {
		case slices.ContainsFunc(addrs, func(addr string) bool { return incompatible[addr] }):
			wrong = append(wrong, both+" and can't connect to each other: see their reports below, and stop the wrong one")
		case lacks != "":
			wrong = append(wrong, both+", and "+lacks+": stop the wrong one, and start it with the --peers of the others")
		default:
			wrong = append(wrong, both+": the network between them is partitioned, or was a moment ago")
		}
	}
	if len(strangers) > 1 {
		wrong = append(wrong, strings.Join(strangers, " and ")+" belong to separate clusters: each grants the same keys; never give both to one client")
	}
	return wrong
}

// Distinct returns the answers without those of a node that has already answered at another admin address.
// Addr alone does not tell, because replicas without peers may all have the same one.
func Distinct(nodes []Answer[Status]) (distinct []Answer[Status]) {
	for _, n := range nodes {
		isSameProcess := func(o Answer[Status]) bool {
			return o.Got != nil && o.Got.Addr == n.Got.Addr && o.Got.Started.Equal(n.Got.Started)
		}
		if n.Got == nil || !slices.ContainsFunc(distinct, isSameProcess) {
			distinct = append(distinct, n)
		}
	}
	return distinct
}

// lists reports whether the node has another one in its --peers.
func (s *Status) lists(o *Status) bool {
	return slices.ContainsFunc(s.Cluster.Peers, func(p Peer) bool { return p.Addr == o.Addr })
}

// reports are problems of peers, each with all nodes that report it.
type reports []struct {
	text string
	by   []string
}

func (r *reports) add(text, by string) {
	for i := range *r {
		if (*r)[i].text == text {
			(*r)[i].by = append((*r)[i].by, by)
			return
		}
	}
	*r = append(*r, struct {
		text string
		by   []string
	}{text, []string{by}})
}

func (r reports) lines() (lines []string) {
	for _, t := range r {
		lines = append(lines, fmt.Sprintf("%s (reported by %s)", t.text, strings.Join(t.by, " and ")))
	}
	return lines
}

// whyUnanswered explains why there is no status of nodes that others name. They name
// them by their address for clients, so it is unknown which admin address they have:
// the text is about all of them, or about one.
func whyUnanswered(nodes []Answer[Status], unanswered []string, one bool) string {
	failed, allTimedOut, timeout := 0, true, ""
	for _, n := range nodes {
		if n.Err == nil {
			continue
		}
		failed++
		if s := (*TimeoutError)(nil); errors.As(n.Err, &s) {
			timeout = s.Timeout.String()
		} else {
			allTimedOut = false
		}
	}
	notAsked := "was not asked: add its admin address to --admin"
	if !one && len(unanswered) > 1 {
		notAsked = "were not asked: add their admin addresses to --admin"
	}
	switch {
	case failed == 0:
		return notAsked
	case failed < len(unanswered):
		return "did not answer, or " + notAsked
	case allTimedOut:
		return "did not answer within " + timeout
	}
	return "did not answer"
}

// Failure describes a failed request in two words: a server that does not answer is
// not unreachable, and may resume at any time. Neither is one that refuses the secret.
func Failure(err error) string {
	refusal, answered := errors.AsType[*Error](err)
	if answered && refusal.Status == http.StatusUnauthorized {
		return "secret refused"
	}
	if answered && refusal.Status == http.StatusForbidden {
		return "request refused"
	}
	if TimedOut(err) {
		return "no answer"
	}
	return "unreachable"
}

// TimedOut reports whether an error is a TimeoutError.
func TimedOut(err error) bool {
	var s *TimeoutError
	return errors.As(err, &s)
}
