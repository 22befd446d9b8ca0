package quorum

import (
	"cmp"
	"log/slog"
	"time"
)

// stepDownSlack is how much longer than the failure timeout an active node waits for a
// majority: answers that are on their way arrive in it.
const stepDownSlack = 90 * time.Millisecond

// roleChanges is what operators learn of the times in which this node was active. Each end of such a time
// counts once, as a handoff or as a step-down.
type roleChanges struct {
	whyActive   string // empty unless the node is active
	whyResigned string // empty unless the node has resigned since its last election

	promotions, handoffs, stepDowns uint64
}

func (r *roleChanges) elected()            { r.whyResigned = "" }
func (r *roleChanges) resigned(why string) { r.whyResigned = why }

func (r *roleChanges) promoted(why string) {
	r.promotions++
	r.whyActive = why
}

// demoted counts the end of the active role, and returns its reason. by is nil unless a handoff has ended the role.
func (r *roleChanges) demoted(by *handoff, anotherLeads bool) (why string) {
	r.whyActive = ""
	if by != nil {
		r.handoffs++
		return "it handed off the role, because " + by.why
	}
	r.stepDowns++
	if anotherLeads {
		return "another node was elected"
	}
	return cmp.Or(r.whyResigned, "another node is being elected, or was")
}

// checkLeadership has the leader send the engine's heartbeats, and resign if it can't commit changes. Safety does
// not rest on that, as no answer leaves without a majority. But its clients would wait in vain.
func (m *Member) checkLeadership() {
	if m.engine.tickDue(m.now, m.cfg.Heartbeat, m.resumedAt) {
		m.engine.tick(m.now, identities(m.members.conf))
	}
	if m.majority(func(p *peer) bool { return m.now-p.acked <= m.cfg.Heartbeat*5/2 }) {
		m.leaderHeard = m.now
	}
	answers := func(p *peer) bool { return !p.gone && m.now-p.acked <= m.cfg.FailureTimeout+stepDownSlack }
	switch {
	case m.stop.endedAlone():
		// No client waits any more. And a step-down could empty the table while the audit log lists its locks.
	case !m.majority(answers):
		m.resign("it reaches no majority")
	case m.cannotLead() && len(m.members.conf.GetVoters()) > 1:
		m.resign(whyCannotLead)
	case m.stuckSince(m.progress.at):
		m.standAside()
	}
}

// resign makes the engine give up the role of the leader.
func (m *Member) resign(why string) {
	m.roles.resigned(why)
	m.engine.resign()
}

// stepDown ends the role of the active node.
func (m *Member) stepDown() {
	by := m.handoffs.end()
	if !m.table.serves() {
		return
	}
	why := m.roles.demoted(by, m.engine.leader != 0)
	clientsReset := m.demote()
	attrs := []slog.Attr{slog.String("reason", why), slog.Bool("clients_reset", clientsReset)}
	if by != nil {
		attrs = append(attrs, slog.Int("successor", int(by.to.id)))
	}
	m.log(slog.LevelInfo, "this node is no longer active", attrs...)
}
