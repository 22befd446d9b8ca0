package workload

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

const profileTime = 5 * time.Second

var adminSecret = rand.Text()

// profiled is a cluster in the default mode. If profiles are wanted, its nodes get the admin secret that these need.
func (r *round) profiled(nodes int) server {
	usual := r.stile(nodes)
	if r.Profiles == "" {
		return usual
	}
	var file string
	s := usual
	s.prepare = func(dir string, _ *rig.Cluster) error {
		file = filepath.Join(dir, "admin-secret")
		return os.WriteFile(file, []byte(adminSecret), 0o600)
	}
	s.args = func(c *rig.Cluster, n *rig.Node) []string {
		return append(usual.args(c, n), "--admin-secret-file", file)
	}
	return s
}

// profile takes a CPU profile of each node during a turn whose figures don't count.
func (r *round) profile(c comparison, in situation) error {
	nodes := r.stage.clusters[c.stile.servers].Nodes()
	errs := make([]error, len(nodes))
	var fetches sync.WaitGroup
	for i, n := range nodes {
		file := filepath.Join(r.Profiles, fmt.Sprintf("node%dof%d-callers%d.pprof", n.ID, len(nodes), in.callers))
		fetches.Go(func() { errs[i] = fetchProfile(r.ctx, n, file) })
	}
	longer := *r
	longer.Duration = profileTime
	_, err := longer.turn(c, in, c.stile)
	fetches.Wait()
	return errors.Join(append(errs, err)...)
}

func fetchProfile(ctx context.Context, n *rig.Node, file string) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", n.Admin, profileTime.Seconds())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+adminSecret)
	transport := http.Transport{DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %.200s", url, response.Status, content)
	}
	return os.WriteFile(file, content, 0o666)
}
