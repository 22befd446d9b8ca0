package admin

import (
	"net/http"
	"time"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/certs"
)

// snapshot returns the state of the node and its problems.
func (s *Server) snapshot() (snapshot, []string) {
	h := s.health()
	found := h.findings()
	_, ready := h.ready(found)
	serving, _ := s.cfg.Node.Serving()
	serving = serving && h.cluster.Mode != contract.Freeze.String()
	var logLines uint64
	if s.cfg.DroppedLogLines != nil {
		logLines = s.cfg.DroppedLogLines()
	}
	refused := map[string]uint64{}
	for kind, name := range refusalNames {
		refused[name] = s.refused[kind].Load()
	}
	return snapshot{
		AdminRefused: refused,
		Started:      s.cfg.Started, LogLines: logLines, Certificates: h.certificates, FailedReloads: len(h.reloads),
		Status: s.cfg.Node.Status(), Counts: s.cfg.Node.Counts(), Epoch: s.cfg.Epoch(),
		Problems: len(problems(found)), Ready: ready, Serving: serving, Cluster: h.cluster,
	}, problems(found)
}

// state has the fields that /status and /overview share.
type state struct {
	node.Status
	Role   string `json:"role"`
	Ready  bool   `json:"ready"`
	Epoch  uint32 `json:"epoch"` // of the tokens that this node grants
	Counts counts `json:"counts"`
	// Problems of this node that an operator has to fix.
	Problems []string        `json:"problems"`
	Cluster  contract.Status `json:"cluster"`
	// The version at which the cluster works, and the highest one that this node allows.
	ClusterVersion    int `json:"cluster_version"`
	MaxClusterVersion int `json:"max_cluster_version"`
	// Replication is async, sync or quorum.
	Replication string `json:"replication,omitempty"`
	// Account is set for the secret of one: the numbers are its own, without Counts and Problems.
	Account string `json:"account,omitempty"`
	// HiddenProblems is how many Problems the account is not shown.
	HiddenProblems int `json:"hidden_problems,omitempty"`
}

func (s *Server) state() state {
	snap, problems := s.snapshot()
	return state{
		Problems: problems, Replication: s.cfg.Replication,
		Status: snap.Status, Role: snap.Cluster.Role, Ready: snap.Ready, Epoch: snap.Epoch,
		Counts: countsOf(snap.Counts), Cluster: snap.Cluster,
		ClusterVersion: snap.Cluster.Version, MaxClusterVersion: snap.Cluster.Speaks,
	}
}

type status struct {
	state
	Version  string    `json:"version"`
	Commit   string    `json:"commit"`
	Addr     string    `json:"addr"`
	StateDir string    `json:"state_dir"`
	Started  time.Time `json:"started"`
	Now      time.Time `json:"now"`
	Changes  []change  `json:"changes"` // the newest first

	CertificateExpires time.Time `json:"certificate_expires,omitzero"`
}

// certificateExpires returns the zero time for a node without TLS.
func (s *Server) certificateExpires() time.Time {
	if s.cfg.Certificates == nil {
		return time.Time{}
	}
	for _, e := range s.cfg.Certificates() {
		if e.Which == certs.Node {
			return e.At.UTC()
		}
	}
	return time.Time{}
}

func (s *Server) status(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusOK, status{
		state:    scopeOf(r).state(s.state()),
		Version:  buildinfo.Version(),
		Commit:   buildinfo.Commit(),
		Addr:     s.cfg.Addr,
		StateDir: s.cfg.StateDir,
		Started:  s.cfg.Started.UTC(),
		Now:      instant(time.Now()),
		Changes:  scopeOf(r).changes(s.changes()),

		CertificateExpires: s.certificateExpires(),
	})
}
