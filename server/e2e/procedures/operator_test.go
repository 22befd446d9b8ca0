package procedures

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// command runs stile against the admin ports of some nodes, and returns what it prints.
func (c *cluster) command(nodes []*rig.Node, args ...string) (string, error) {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, "http://"+n.Admin)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, stile, args...)
	cmd.Env = append(rig.Environ(), "STILE_ADMIN_ADDRS="+strings.Join(addrs, ","), "STILE_ADMIN_SECRET_FILE="+c.clientsFile(c.operatorFile))
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("stile %s: %w\n%s", args[0], err, output)
	}
	return string(output), err
}

func (c *cluster) checkStatus() error {
	_, err := c.command(c.list, "status")
	return err
}

// get returns an error unless the admin port answers with 200.
func (c *cluster) get(n *rig.Node, route string) (string, error) {
	request, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+n.Admin+route, nil)
	ok(c.t, err)
	request.Close = true
	request.Header.Set("Authorization", "Bearer "+c.read(c.clientsFile(c.operatorFile)))
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("machine %d: %s answers %s: %s", n.ID, route, response.Status, body)
	}
	return string(body), errors.Join(err, response.Body.Close())
}

func (c *cluster) awaitProbe(n *rig.Node, route string) {
	c.t.Helper()
	until(c.t, func() error {
		_, err := c.get(n, route)
		return err
	})
}

// awaitFirstActive waits for the failback.
func (c *cluster) awaitFirstActive() {
	c.t.Helper()
	c.awaitProbe(c.list[0], "/active")
}

// activeAmong returns nil if none of the nodes is active.
func (c *cluster) activeAmong(nodes []*rig.Node) *rig.Node {
	for _, n := range nodes {
		_, err := c.get(n, "/active")
		if err == nil {
			return n
		}
	}
	return nil
}

// awaitReload makes a change, and waits until each node has logged one more reload with the given attribute.
func (c *cluster) awaitReload(attribute string, change func()) {
	c.t.Helper()
	reloads := func(n *rig.Node) (count int) {
		const wholeLog = 1 << 20
		for line := range strings.Lines(n.Tail(wholeLog)) {
			if strings.Contains(line, `msg="changed file reloaded"`) && strings.Contains(line, attribute) {
				count++
			}
		}
		return count
	}
	before := map[*rig.Node]int{}
	for _, n := range c.list {
		before[n] = reloads(n)
	}
	change()
	until(c.t, func() error {
		for _, n := range c.list {
			if reloads(n) == before[n] {
				return fmt.Errorf("machine %d has logged no reload with %q", n.ID, attribute)
			}
		}
		return nil
	})
}
