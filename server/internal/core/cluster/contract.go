package cluster

import "github.com/stile-lock/stile/server/internal/core/contract"

var _ contract.Member = (*Member)(nil)

type (
	// Time is the node's monotonic clock. It also runs while the machine sleeps.
	Time = contract.Time
	// Role is the role of a node in its cluster.
	Role = contract.Role
	// Mode is how a node answers its clients.
	Mode = contract.Mode
	// Status is what an operator sees of a node in its cluster.
	Status = contract.Status
	// PeerStatus is another node as this one sees it.
	PeerStatus = contract.PeerStatus
	// Table is the shards of a lock table, with the clients around it.
	Table = contract.Table
	// A Peer is a node of the cluster.
	Peer = contract.Peer
	// A List has the nodes of a cluster, the one of highest priority first.
	List = contract.List
)

// The roles.
const (
	Joining   = contract.Joining
	Standby   = contract.Standby
	Candidate = contract.Candidate
	Active    = contract.Active
)

// The modes.
const (
	Hold     = contract.Hold
	Freeze   = contract.Freeze
	Serve    = contract.Serve
	Redirect = contract.Redirect
	Refuse   = contract.Refuse
	Ending   = contract.Ending
)

// The limits of a List.
const (
	MaxPeers = contract.MaxPeers
	MaxID    = contract.MaxID
)

// What [Member.HandOff] takes, and for how long it tries.
const (
	AnyNode      = contract.AnyNode
	RequestLasts = contract.RequestLasts
)

// ErrNotActive is an error of [Member.HandOff].
var ErrNotActive = contract.ErrNotActive

// Parse reads a list of entries `addr` or `addr#id`, with commas between them.
func Parse(s string) (List, error) { return contract.Parse(s) }

// Canonical returns addr in the form in which two addresses are compared.
func Canonical(addr string) string { return contract.Canonical(addr) }

// Compatible returns nil if two nodes with these lists can work together, or else the first conflict.
func Compatible(mine, theirs List) error { return contract.Compatible(mine, theirs) }
