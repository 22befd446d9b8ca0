package contract

import "time"

// Status is what an operator sees of a node in its cluster.
type Status struct {
	ID         uint8  `json:"id"`
	Rank       int    `json:"rank"` // in the list of peers: 0 is the highest priority
	Role       string `json:"role"`
	Reason     string `json:"reason"` // why it has the role, and what it waits for or why a node of higher priority has not
	RoleReason string `json:"-"`      // the first half of that
	Mode       string `json:"mode"`   // how clients are answered
	Position   string `json:"position"`
	Epoch      string `json:"epoch"`  // the highest known one
	KnownEpoch uint32 `json:"-"`      // its number
	Active     int    `json:"active"` // id of the active node, -1 if none is known
	// Lag is how many changes of the active node a standby has not applied, as of the last
	// heartbeat. It is nil if the standby has none of this term.
	Lag           *uint64 `json:"lag,omitempty"`
	Complete      bool    `json:"complete"` // it has the lock table of the active node
	NoData        bool    `json:"-"`        // a standby that lags and has applied nothing for 3 failure timeouts
	CannotPersist bool    `json:"cannot_persist"`
	Stopping      bool    `json:"stopping"`
	Sync          bool    `json:"sync"`              // answers wait for the standbys in sync
	InSync        []int   `json:"in_sync,omitempty"` // on the active node
	Handoff       string  `json:"handoff,omitempty"` // the reason of one that is under way
	// Idle is for how long clients have neither been served here nor redirected by a node that
	// has the lock table; 0: they are.
	Idle time.Duration `json:"-"`
	// Since the start of the process: how often the node became active, handed the role off, and
	// stepped down for another active node; and the keys that both had granted.
	Promotions uint64       `json:"promotions"`
	Handoffs   uint64       `json:"handoffs"`
	StepDowns  uint64       `json:"step_downs"`
	Conflicts  uint64       `json:"conflicts"`
	Syncing    bool         `json:"syncing"`              // it receives a snapshot
	Compacting bool         `json:"compacting,omitempty"` // quorum mode: it writes a snapshot into the log
	Peers      []PeerStatus `json:"peers"`

	// Isolated: the node has restarted, has become active without a current lock table, and has reached no
	// peer yet. It can't tell whether another node is active.
	Isolated bool `json:"-"`

	// Waits: Reason says what the node waits for at the moment, which is no reason for a change of its role.
	Waits bool `json:"-"`

	// Starting: a peer may be unreachable only because this node has just started.
	Starting bool `json:"-"`

	// CutOff is what Member.CutOff reports. The owner of the member sets it.
	CutOff bool `json:"-"`

	// Problems are further ones that an operator has to fix, each with its cause and what to do.
	Problems []string `json:"-"`

	Version int `json:"-"` // the cluster version
	Speaks  int `json:"-"` // the highest one that this node allows
}

// PeerStatus is another node as this one sees it.
type PeerStatus struct {
	ID            uint8    `json:"id"`
	Rank          int      `json:"rank"`
	Addr          string   `json:"addr"`
	Role          string   `json:"role"`
	Epoch         string   `json:"epoch,omitempty"` // the highest that it knows; empty while it is unreachable
	Reachable     bool     `json:"reachable"`
	Incompatible  bool     `json:"incompatible,omitempty"` // it answers, but no connection is possible
	Problem       string   `json:"problem,omitempty"`      // why it is unreachable, or does not replicate
	Cause         string   `json:"cause,omitempty"`        // if Problem is a failed dial: its short form
	NoData        bool     `json:"-"`                      // it is reachable, and receives no changes
	Mismatch      bool     `json:"-"`                      // its list of peers is incompatible
	Differs       []string `json:"-"`                      // settings that should be the same on all nodes
	Replicating   bool     `json:"replicating"`            // it receives the stream of this node
	Lag           *uint64  `json:"lag,omitempty"`          // changes that it has not applied; nil: it has none of this term
	LagSeconds    *float64 `json:"lag_s,omitempty"`        // on the active node: for how long it has lagged; nil: as Lag
	SilentSeconds *float64 `json:"silent_s,omitempty"`     // since it last answered a heartbeat; nil: it never has

	// What the heartbeats of a reachable peer say of its disk.
	CannotPersist bool `json:"-"`
	ShortOfSpace  bool `json:"-"`
	// CatchesUp: Problem only says that the peer is new, and does not count for a majority yet.
	CatchesUp bool `json:"-"`

	// The peer's release and the highest cluster version that it allows, as of the last
	// connection to it. They are empty if there was none.
	Release string `json:"release,omitempty"`
	Speaks  int    `json:"max_cluster_version,omitempty"`
}

// Engine is the state of the consensus within a member of quorum mode. The simulator checks it, and
// learns from it which faults a cluster must survive at the moment.
type Engine struct {
	ID              uint64 // the identity of the member
	Term, Vote      uint64 // as written, or about to be
	Leader          uint64 // 0: none
	Commit, Applied uint64

	Voters, Learners []uint64
	Changing         bool // the voters are being replaced

	Settled bool // it is active, and all its changes are committed
	InDoubt bool // its log has lost its end
}
