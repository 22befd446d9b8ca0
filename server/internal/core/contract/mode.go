package contract

// Role is the role of a node in its cluster.
type Role uint8

const (
	// Joining is the role of a node that has just started.
	Joining Role = iota
	// Standby follows the active node, or waits for one.
	Standby
	// Candidate is about to become active.
	Candidate
	// Active serves clients.
	Active
)

var roleNames = [...]string{"joining", "standby", "candidate", "active"}

func (r Role) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return "unknown"
}

// Mode is how a node answers its clients.
type Mode uint8

const (
	// Hold keeps requests for a moment. Their timeouts go on.
	Hold Mode = iota
	// Freeze keeps requests, and nothing changes the table.
	Freeze
	// Serve answers them.
	Serve
	// Redirect sends clients to the active node.
	Redirect
	// Refuse answers no-active, as this node reaches no majority, or is shut out.
	Refuse
	// Ending answers stopping, as no other node can take over.
	Ending
)

var modeNames = [...]string{"hold", "freeze", "serve", "redirect", "refuse", "ending"}

func (m Mode) String() string { return modeNames[m] }
