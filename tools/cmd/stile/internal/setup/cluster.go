package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	clusterFile = "setup.json"
	stepsFile   = "next-steps.txt"

	// format is the version of clusterFile, and of the names of the other files.
	format = 1
)

// A cluster is an open directory, with what clusterFile says.
type cluster struct {
	dir *directory

	Format    int      `json:"format"`
	Nodes     []node   `json:"nodes"`                // in the order of peers
	Removed   []node   `json:"removed,omitempty"`    // the oldest first, while no other node has their ids
	CertNames []string `json:"cert_names,omitempty"` // in every node's certificate, beside its host

	// GrewFrom is the mode of the single node from which the last change of the list has started, or "".
	GrewFrom string `json:"grew_from,omitempty"`
}

// change runs a command on an existing directory, and returns its steps as text.
func change(ctx context.Context, name string, command func(*cluster) (*plan, error)) (string, error) {
	_, err := os.Stat(filepath.Join(name, clusterFile))
	if err != nil {
		return "", fmt.Errorf("%w: give the directory that stile setup create has made", err)
	}
	d, err := openDirectory(name)
	if err != nil {
		return "", err
	}
	defer d.close()
	c, err := readCluster(d)
	if err != nil {
		return "", err
	}
	p, err := command(c)
	if err != nil {
		return "", err
	}
	return c.commit(ctx, p)
}

func readCluster(d *directory) (*cluster, error) {
	content, err := d.read(clusterFile)
	if err != nil {
		return nil, err
	}
	c := &cluster{dir: d}
	err = json.Unmarshal(textOf(content), c)
	if c.Format > format {
		return nil, fmt.Errorf("a later release has written %s: upgrade stile", d.path(clusterFile))
	}
	if err == nil {
		err = c.check()
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w; restore it from a backup", d.path(clusterFile), err)
	}
	return c, nil
}

// check keeps what is no host out of paths and commands.
func (c *cluster) check() error {
	_, err := parseNodes(each(c.Nodes, node.address))
	if err != nil {
		return err
	}
	for _, n := range slices.Concat(c.Nodes, c.Removed) {
		if n.ID < 0 || n.ID >= maxNodes {
			return fmt.Errorf("%q has the id %d", n, n.ID)
		}
	}
	return nil
}

// commit also stores the steps, because a command that has changed the directory can't print them again.
func (c *cluster) commit(ctx context.Context, p *plan) (string, error) {
	if c.dir.undone != "" {
		p.facts = slices.Insert(p.facts, 0, c.dir.undone)
	}
	if len(p.steps) == 0 {
		return p.String(), nil
	}
	content, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return "", err
	}
	c.dir.write(clusterFile, append(content, '\n'))
	p.say("The next steps are also in %s. Follow them before you run another stile setup.", c.dir.path(stepsFile))
	c.dir.write(stepsFile, []byte(p.String()))
	return p.String(), c.dir.commit(ctx)
}

func (c *cluster) isLoopback() bool { return c.Nodes[0].isLoopback() }

// setNodes gives each node its id. A node keeps the id that it has or had, so the former list undoes a mistyped one.
func (c *cluster) setNodes(list []node) error {
	old := c.Nodes
	known := slices.Concat(c.Removed, old)
	c.Removed = without(c.Removed, list)
	for i := range list {
		at := slices.IndexFunc(known, list[i].hasAddressOf)
		if at >= 0 {
			list[i].ID = known[at].ID
			continue
		}
		id, found := c.takeID(slices.Concat(known, list[:i]))
		if !found {
			return fmt.Errorf("the old and the new list together have more than %d nodes: remove nodes first, and then add the new ones", maxNodes)
		}
		list[i].ID = id
	}
	c.Nodes = list
	c.Removed = append(c.Removed, without(old, list)...)
	return nil
}

// takeID returns an id that no node has had, or else that of the node that was removed first.
func (c *cluster) takeID(used []node) (id int, found bool) {
	for id := range maxNodes {
		if !slices.ContainsFunc(used, func(n node) bool { return n.ID == id }) {
			return id, true
		}
	}
	if len(c.Removed) == 0 {
		return 0, false
	}
	id = c.Removed[0].ID
	c.Removed = c.Removed[1:]
	return id, true
}
