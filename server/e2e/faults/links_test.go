//go:build linux

package faults

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// links breaks the connections between nodes, and those of rig.Clients. The methods are those of rig.Network.
type links interface {
	Partition(one, other []int)
	Cut(a, b int)
	CutOneWay(from, to int)
	Reset(a, b int)
	Silence(node int)
	Heal()
}

// firewall is the links of a cluster without relays, in which the nodes see each other's own ports. Only there can a
// lifeline pass through a standby (SPEC.md 4.10). A cut drops packets, so TCP has to send them again.
type firewall struct {
	t       *testing.T
	cluster *rig.Cluster
	rules   []string
}

// packets matches what one side sends to the other. As with relays, the clients lose only the node's advertised port.
func (f *firewall) packets(from, to int) string {
	const clientIP = "127.0.0.1"
	switch {
	case from == rig.Clients:
		return fmt.Sprintf("ip saddr %s ip daddr %s tcp dport %s", clientIP, nodeIP(to), port(f.cluster.Node(to)))
	case to == rig.Clients:
		return fmt.Sprintf("ip saddr %s ip daddr %s tcp sport %s", nodeIP(from), clientIP, port(f.cluster.Node(from)))
	}
	return fmt.Sprintf("ip saddr %s ip daddr %s", nodeIP(from), nodeIP(to))
}

func (f *firewall) set(rules []string) {
	f.rules = rules
	ok(f.t, setFirewall(rules...))
}

func (f *firewall) Partition(one, other []int) {
	rules := f.rules
	for _, a := range one {
		for _, b := range other {
			rules = append(rules, f.packets(a, b)+" drop", f.packets(b, a)+" drop")
		}
	}
	f.set(rules)
}

func (f *firewall) Cut(a, b int) { f.Partition([]int{a}, []int{b}) }

func (f *firewall) CutOneWay(from, to int) { f.set(append(f.rules, f.packets(from, to)+" drop")) }

// Reset answers each packet with a reset, for longer than the time between two heartbeats.
func (f *firewall) Reset(a, b int) {
	const unlessReset = " tcp flags & rst == 0 " + refuse
	before := f.rules
	f.set(slices.Concat(before, []string{f.packets(a, b) + unlessReset, f.packets(b, a) + unlessReset}))
	time.Sleep(failureTimeout / 4)
	f.set(before)
}

// Silence has nothing to do: the partition of a power cut has dropped the node's last packets.
func (f *firewall) Silence(int) {}

func (f *firewall) Heal() { f.set(nil) }
