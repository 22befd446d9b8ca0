package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kballard/go-shellquote"
	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Placeholders are what a launch template may hold, with their meaning.
var Placeholders = []struct{ Name, Meaning string }{
	{"listen", "where the node has to listen: 127.0.1.I:PORT for node I"},
	{"advertise", "the address by which clients and the other nodes know it, a proxy in front of {listen}"},
	{"peers", "the advertised addresses of all nodes, separated by commas, highest priority first"},
	{"index", "the node's place in that list, counted from 1"},
	{"state_dir", "the node's own directory, which survives a restart; it may not exist yet"},
}

// Template is a command line for a node, cut into its words.
type Template struct {
	text  string
	words []string
}

var placeholder = regexp.MustCompile(`\{(\w+)\}`)

// ParseTemplate parses a command line. Only spaces, quotes and backslashes work as
// in a shell.
func ParseTemplate(text string) (*Template, error) {
	words, err := shellquote.Split(text)
	if err != nil {
		return nil, fmt.Errorf("the launch template %q: %w", text, err)
	}
	if len(words) == 0 {
		return nil, errors.New("the launch template is empty: give the command that starts a node")
	}
	t := &Template{text, words}
	for _, m := range placeholder.FindAllStringSubmatch(text, -1) {
		if !slices.ContainsFunc(Placeholders, func(p struct{ Name, Meaning string }) bool { return p.Name == m[1] }) {
			return nil, fmt.Errorf("the launch template has %s, which is not a placeholder; use %s", m[0], names())
		}
	}
	for _, must := range []string{"{listen}", "{peers}"} {
		if !strings.Contains(text, must) {
			return nil, fmt.Errorf("the launch template %q lacks %s: a node needs its address and its peers", text, must)
		}
	}
	return t, nil
}

func names() string {
	var list []string
	for _, p := range Placeholders {
		list = append(list, "{"+p.Name+"}")
	}
	return strings.Join(list, ", ")
}

// command is the command line of a node.
func (t *Template) command(n *rig.Node, peers string) []string {
	r := strings.NewReplacer(
		"{listen}", n.Listen, "{advertise}", n.Advertise, "{peers}", peers, "{index}", strconv.Itoa(n.ID), "{state_dir}", n.StateDir(),
	)
	words := make([]string, len(t.words))
	for i, w := range t.words {
		words[i] = r.Replace(w)
	}
	return words
}
