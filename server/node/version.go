package node

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/internal/versions"
)

// gated has the profiles that need a cluster version above the oldest, with that version. A
// profile that adds a record or a message belongs here: an older node could not follow it.
var gated = map[string]int{"value": versions.Values, "exit": versions.Lifelines}

// offered returns those of the profiles that a cluster of the version can provide.
func offered(profiles string, version int, gated map[string]int) string {
	var kept []string
	for name := range strings.SplitSeq(profiles, ",") {
		if gated[name] <= version {
			kept = append(kept, name)
		}
	}
	return strings.Join(kept, ",")
}

// maxVersion is the highest cluster version that a node with these settings speaks.
func maxVersion(cfg *config.Config) int {
	return min(cmp.Or(cfg.MaxClusterVersion, versions.Newest), versions.Newest)
}

// CheckVersion returns ErrSettings if the settings don't allow the cluster version that the state
// directory has.
func CheckVersion(cfg *config.Config, stored int) error {
	if stored <= maxVersion(cfg) {
		return nil
	}
	return fmt.Errorf("%w: state directory %s is at cluster version %d, which never falls, and --max-cluster-version is %d: remove that setting",
		ErrSettings, cfg.StateDir, stored, cfg.MaxClusterVersion)
}

// setVersion makes the shards follow the cluster version, and lets the requests go on that wait for it.
func (n *Node) setVersion(version int) {
	if !n.admit.SetVersion(version) {
		return
	}
	for _, sh := range n.shards {
		sh.mu.Lock()
		sh.admit.NoteVersion()
		sh.admissionChanged.fire()
		sh.mu.Unlock()
	}
}

// awaitFor is how long after its start a node asks clients to wait for peers that hold the cluster version
// back. Every client tries a request for longer than that, so `once` goes on working.
const awaitFor = 5 * time.Second
