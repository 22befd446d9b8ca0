package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Create makes the directory of a new cluster, and returns the next steps. An empty mode depends on the number of hosts.
func Create(ctx context.Context, name string, hosts []string, mode string, certNames []string) (string, error) {
	list, err := parseNodes(hosts)
	if err != nil {
		return "", err
	}
	first, err := parseNode(name)
	if err == nil && (isIP(first.Host) || strings.Contains(name, ":")) {
		return "", fmt.Errorf("%s looks like a node, but stands in the place of the directory: give a name such as prod before the hosts", name)
	}
	c := &cluster{Format: format}
	err = errors.Join(c.setNodes(list), c.addCertNames(certNames))
	if err != nil {
		return "", err
	}
	if len(list) >= 3 {
		mode = cmp.Or(mode, quorumMode)
	}
	mode = cmp.Or(mode, syncMode)

	err = os.MkdirAll(filepath.Dir(filepath.Clean(name)), 0o700)
	if err != nil {
		return "", err
	}
	err = os.Mkdir(name, 0o700)
	isNew := err == nil
	if !isNew && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	steps, err := c.createIn(ctx, name, mode)
	if err != nil && isNew {
		_ = os.Remove(name) // fails unless it is empty
	}
	return steps, err
}

func (c *cluster) createIn(ctx context.Context, name, mode string) (steps string, err error) {
	// A directory that is not ours gets no lock file, and one of ours may be empty after the undoing.
	_, err = os.Stat(filepath.Join(name, lockFile))
	if err != nil {
		err = checkEmpty(name)
	}
	if err != nil {
		return "", err
	}
	c.dir, err = openDirectory(name)
	if err != nil {
		return "", err
	}
	defer c.dir.close()
	err = checkEmpty(name)
	if err != nil {
		return "", err
	}
	err = os.Chmod(name, 0o700)
	if err == nil {
		steps, err = c.create(ctx, mode)
	}
	if err != nil && checkEmpty(name) == nil {
		_ = os.Remove(c.dir.path(lockFile)) // it does no harm if it stays
	}
	return steps, err
}

func checkEmpty(name string) error {
	entries, err := os.ReadDir(name)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != lockFile }) {
		return fmt.Errorf("%s is not empty, and nothing was changed: give a new directory, or change an existing cluster with stile setup account, renew or nodes", name)
	}
	return nil
}

// noAccounts has an entry, because a node refuses an empty file, and {} would leave no place for more.
const noAccounts = `# The accounts: stile setup account adds and removes them, and you can add quotas.
# A name with a dot is a template. This one keeps the file valid while it has no account.
.none: &none {}
`

func (c *cluster) create(ctx context.Context, mode string) (string, error) {
	d := c.dir
	d.write(".gitignore", []byte("# This directory has secrets.\n*\n"))
	if !c.isLoopback() {
		d.write(installerFile, installerScript)
	}
	err := d.createCA()
	if err != nil {
		return "", err
	}
	secrets := map[string]string{clientSecret: newSecret(), clusterSecret: newSecret(), adminSecret: newSecret(), readSecret: newSecret()}
	for _, n := range c.Nodes {
		d.write(n.file(settingsFile), c.firstSettings(n, mode))
		d.write(n.file(accountsFile), []byte(noAccounts))
		d.write(n.file(trustedCAFile), d.changes[caFile])
		for file, secret := range secrets {
			d.write(n.file(file), []byte(secret+"\n"))
		}
		_, err = d.createKey(n.file(keyFile))
		if err != nil {
			return "", err
		}
	}
	c.writePrometheus(secrets[readSecret], d.changes[caFile])

	p := new(plan)
	p.say("%s has the files for %s. It also has the CA's key and all secrets, so keep it private, and back it up.", d.name, names(c.Nodes))
	err = errors.Join(
		c.issue(p, c.Nodes),
		c.writeURL(clientsURL, secrets[clientSecret]),
		c.writeURL(operatorsURL, secrets[clientSecret]+":"+secrets[adminSecret]),
	)
	if err != nil {
		return "", err
	}
	p.explainMode(mode, len(c.Nodes))
	c.addMachineSteps(p, c.Nodes)
	p.add("Start the nodes:", each(c.Nodes, c.machines().start)...)
	c.addCheck(p)
	p.add("Give your programs the content of " + d.path(clientsURL) + " as STILE_URL, or a copy of that file as STILE_URL_FILE. " +
		d.path(operatorsURL) + " can also break locks. To limit a team to its own keys, use stile setup account.")
	c.addPrometheusSteps(p)
	return c.commit(ctx, p)
}
