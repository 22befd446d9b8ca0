package adminapi

// This file reads the status of earlier releases, and keeps the names that `stile status --json`
// had in the release 37bce33.

import (
	"cmp"
	"encoding/json"
	"strconv"
)

type oldCounts struct {
	Keeps uint64 `json:"keeps"`
}

type oldCluster struct {
	Why string `json:"why"`
}

type oldPeer struct {
	Reached bool `json:"reached"`
	There   bool `json:"there,omitempty"`
	Fed     bool `json:"fed"`
}

// UnmarshalJSON reads the /status of any release, and fills the fields that it lacks.
func (s *Status) UnmarshalJSON(b []byte) error {
	type plain Status
	var has struct {
		OnHold  *int      `json:"on_hold"` // since aa8c2a8
		Cluster *struct{} `json:"cluster"` // 37bce33 has none without peers
	}
	if err := cmp.Or(json.Unmarshal(b, (*plain)(s)), json.Unmarshal(b, &has)); err != nil {
		return err
	}
	if has.OnHold != nil && s.MaxClusterVersion == 0 {
		s.ClusterVersion, s.MaxClusterVersion = 1, 1 // aa8c2a8 does not report them
	}
	c := &s.Cluster
	if has.Cluster == nil && s.Role == "active" {
		*c = Cluster{Role: s.Role, Mode: "serve", Epoch: strconv.FormatUint(s.Epoch, 10), Complete: true, Stopping: s.Stopping, Peers: []Peer{}}
	}
	both(&s.Counts.Renewals, &s.Counts.Keeps)
	both(&c.Reason, &c.Why)
	for i := range c.Peers {
		p := &c.Peers[i]
		both(&p.Reachable, &p.Reached)
		both(&p.Incompatible, &p.There)
		both(&p.Replicating, &p.Fed)
	}
	return nil
}

// both gives two names of a field the value that either has.
func both[T comparable](field, old *T) {
	*field = cmp.Or(*field, *old)
	*old = *field
}
