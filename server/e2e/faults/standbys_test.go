//go:build linux

package faults

import (
	"os/exec"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// These faults test what a standby does for the callers that a load balancer sends there.

// cutOffStandby cuts only the link to the active node. The standby still hears of that node from the others.
func (r *run) cutOffStandby() {
	id := r.standby()
	r.cutLinks(func() {
		r.Net.Cut(r.active, id)
		time.Sleep(3 * failureTimeout)
		r.http.CheckReadiness(r.t.Context(), id-1)
	})
}

// killStandbys ends every tunnel with a lifeline in it. The active node must not take that for the exit of a holder.
func (r *run) killStandbys() {
	r.waitForCallers() // so that a living holder has a lifeline through one of the present standbys
	for _, id := range r.except(r.active) {
		r.killed([]int{id}, func() { time.Sleep(r.away() / 2) })
		r.settle()
	}
}

// shortConnections counts the ports that ended tunnels occupy on a standby. Between two machines these ports would run
// out, and all its callers would fail. On loopback Linux reuses them, so the callers notice nothing.
func (r *run) shortConnections() {
	const connections = 30
	id := r.standby()
	began := time.Now()
	before := r.portsInTimeWait(id)
	for range connections {
		r.until("a standby forwards a connection", func() error { return r.target.CallOnce(forwardAddr(id)) })
	}
	time.Sleep(failureTimeout / 2)
	occupied := 0
	for socket := range r.portsInTimeWait(id) {
		if !before[socket] {
			occupied++
		}
	}
	if occupied > connections/2 {
		r.record.Report(judge.PortsOccupied, "", began, "%d connections have left %d ports of node %d in TIME_WAIT", connections, occupied, id)
	}
}

// portsInTimeWait returns the ended connections of a node to the active one.
func (r *run) portsInTimeWait(id int) map[string]bool {
	active := nodeIP(r.active) + ":" + port(r.Node(r.active))
	output, err := exec.Command("ss", "--no-header", "--tcp", "--numeric", "state", "time-wait", "src", nodeIP(id), "dst", active).Output()
	ok(r.t, err)
	sockets := map[string]bool{}
	for line := range strings.Lines(string(output)) {
		sockets[strings.Join(strings.Fields(line), " ")] = true
	}
	return sockets
}
