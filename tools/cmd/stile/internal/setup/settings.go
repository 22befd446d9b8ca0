package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// The files in a node's folder, and in its /etc/stile.
const (
	settingsFile  = "stiled.yaml"
	accountsFile  = "accounts.yaml"
	secretsFolder = "secrets"
	trustedCAFile = "secrets/ca.pem"
	certFile      = "secrets/node.pem"
	keyFile       = "secrets/node.key"
	clientSecret  = "secrets/clients"
	clusterSecret = "secrets/cluster"
	adminSecret   = "secrets/admin"
	readSecret    = "secrets/read"
)

// The replication modes.
const (
	syncMode   = "sync"
	asyncMode  = "async"
	quorumMode = "quorum"
)

// A setting without a value is removed.
type setting struct{ name, value string }

func (s setting) line() string {
	if s.value == "" {
		return ""
	}
	return s.name + ": " + s.value + "\n"
}

// ownSettings differ between the nodes, at least on one laptop.
func (c *cluster) ownSettings(n node) []setting {
	listener := n
	stateDir := c.pathOnMachine(n, "state")
	if !n.isLoopback() {
		listener.Host = ""
		stateDir = "/var/lib/stile"
	}
	return []setting{
		{"listen", strconv.Quote(listener.address())},
		{"advertise", strconv.Quote(n.address())},
		{"admin", strconv.Quote(listener.adminAddress())},
		{"state-dir", stateDir},
		{"tls-cert", c.pathOnMachine(n, certFile)},
		{"tls-key", c.pathOnMachine(n, keyFile)},
		{"secret-file", c.pathOnMachine(n, clientSecret)},
		{"admin-secret-file", c.pathOnMachine(n, adminSecret)},
		{"read-secret-file", c.pathOnMachine(n, readSecret)},
		{"accounts-file", c.pathOnMachine(n, accountsFile)},
	}
}

// peerSettings are those that a single node must not have.
func (c *cluster) peerSettings(n node) []setting {
	return []setting{
		c.peers(),
		{"tls-ca", c.pathOnMachine(n, trustedCAFile)},
		{"cluster-secret-file", c.pathOnMachine(n, clusterSecret)},
	}
}

func (c *cluster) peers() setting { return setting{"peers", quotedList(each(c.Nodes, peerOf))} }

func peerOf(n node) string { return fmt.Sprintf("%s#%d", n.address(), n.ID) }

func replication(mode string) setting { return setting{"replication", mode} }

// pathOnMachine returns, as YAML, where a running node finds one of its files.
func (c *cluster) pathOnMachine(n node, file string) string {
	if n.isLoopback() {
		return strconv.Quote(c.dir.absolute(n.file(file)))
	}
	return "/etc/stile/" + file
}

func quotedList(texts []string) string {
	var quoted []string
	for _, text := range texts {
		quoted = append(quoted, strconv.Quote(text))
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

func (c *cluster) firstSettings(n node, mode string) []byte {
	text := "# The settings of a node: see stiled --help. You can add your own. Change peers and replication with stile setup nodes.\n"
	settings := append(c.ownSettings(n), replication(mode))
	if len(c.Nodes) > 1 {
		settings = append(settings, c.peerSettings(n)...)
	}
	for _, s := range settings {
		text += s.line()
	}
	return []byte(text)
}

// set changes settings in a node's folder, and keeps all others.
func (c *cluster) set(n node, settings []setting) error {
	entries, err := c.dir.readEntries(n.file(settingsFile))
	if err != nil {
		return err
	}
	for _, s := range settings {
		at := findSetting(entries, s.name)
		if at >= 0 {
			s.name = entries[at].name
		}
		err = c.dir.setEntry(n.file(settingsFile), s.name, s.line())
		if err != nil {
			return err
		}
	}
	return nil
}

// findSetting accepts the spellings that a node accepts.
func findSetting(entries []entry, name string) int {
	return slices.IndexFunc(entries, func(e entry) bool { return spelling.Name(e.name, []string{name}) == name })
}

// valuesOf returns the items of a setting that is a list, or else its one value.
func valuesOf(entries []entry, name string) (values []string) {
	at := findSetting(entries, name)
	if at < 0 {
		return nil
	}
	if entries[at].value.Value != "" {
		return []string{entries[at].value.Value}
	}
	for _, item := range entries[at].value.Content {
		values = append(values, item.Value)
	}
	return values
}

// readMode returns the mode in the nodes' settings. It refuses settings for which the steps of a change would be wrong.
func (c *cluster) readMode() (string, error) {
	var modes, peers []string
	if len(c.Nodes) > 1 {
		peers = each(c.Nodes, peerOf)
	}
	for _, n := range c.Nodes {
		file := c.dir.path(n.file(settingsFile))
		entries, err := c.dir.readEntries(n.file(settingsFile))
		if err != nil {
			return "", err
		}
		if !slices.Equal(valuesOf(entries, "peers"), peers) {
			return "", fmt.Errorf("the setting peers in %s differs from %s, which has %s: write the list that the cluster runs with into both", file, c.dir.path(clusterFile), quotedList(peers))
		}
		mode := strings.ToLower(append(valuesOf(entries, "replication"), syncMode)[0])
		modes = append(modes, mode)
		if meanings[mode] == "" {
			return "", fmt.Errorf("%s has the replication mode %.80q: write sync, async or quorum", file, mode)
		}
		if mode != modes[0] {
			return "", fmt.Errorf("%s is in %s mode, but %s in %s mode: give all nodes the mode that the cluster runs in", file, mode, c.dir.path(c.Nodes[0].file(settingsFile)), modes[0])
		}
	}
	return modes[0], nil
}

// meanings says what an operator must know of each mode.
var meanings = map[string]string{
	quorumMode: "A majority of the nodes must run. Locks survive crashes, and a network partition never gives a lock two holders.",
	syncMode:   "One running node is enough. Locks survive crashes, but a network partition can give a lock two holders.",
	asyncMode:  "As sync, and faster, but a failover can lose locks, and a restart of all nodes frees them.",
}

func (p *plan) explainMode(mode string, nodes int) {
	p.say("The replication mode is %s. The flag --replication chooses between these:", mode)
	for _, name := range []string{quorumMode, syncMode, asyncMode} {
		p.say("- %s: %s", name, meanings[name])
	}
	if mode == quorumMode && nodes == 2 {
		p.say("Two nodes in quorum mode have no failover, because a majority needs both. Three nodes survive the failure of one.")
	}
}
