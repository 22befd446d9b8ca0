package config

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/stile-lock/stile/server/internal/core/yamlmap"
	"github.com/stile-lock/stile/server/internal/settings/userfile"
)

// yamlFile is a parsed settings file.
type yamlFile struct {
	name     string
	settings map[string]yaml.Node // by flag name without the dashes; each has the line of its name
}

// readYAML reads a settings file.
func readYAML(r io.Reader) (yamlFile, error) {
	f := yamlFile{name: "the settings file"}
	if named, ok := r.(interface{ Name() string }); ok {
		f.name = named.Name()
	}
	raw, err := userfile.ReadAll(r, f.name)
	if err != nil {
		return f, err
	}
	// A crash or a full disk can leave an empty file, and a node of a cluster would start
	// alone. The error is temporary because the file may be being written.
	if len(bytes.TrimSpace(raw)) == 0 {
		return f, Temporary{fmt.Errorf("%s is empty: restore it, or leave --config out", f.name)}
	}
	f.settings, err = settingsIn(raw)
	if err != nil {
		return f, fmt.Errorf("%s: %w", f.name, err)
	}
	return f, nil
}

// settingsIn returns the settings of a file. No alias is left in a value or in the items of a list,
// and validate refuses whatever is nested more deeply.
func settingsIn(text []byte) (map[string]yaml.Node, error) {
	top, err := yamlmap.Parse(text)
	if err != nil {
		return nil, err
	}
	settings := map[string]yaml.Node{}
	if top == nil || isNull(top) {
		return settings, nil // nothing but comments, and perhaps a line `---`
	}
	entries, err := yamlmap.Entries(top, "the name of a setting, a colon, a space and a value")
	for _, e := range entries {
		if e.Value.Kind == yaml.SequenceNode {
			e.Value.Content = yamlmap.Items(e.Value)
		}
		settings[e.Name] = *e.Value
	}
	return settings, err
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// notInFile are flags that are commands, not settings.
var notInFile = []string{"config", "check", "discard-log", "force-new-cluster", "version", "help"}

// notNested explains how to write settings that were nested below their common prefix.
func notNested(key string, names []string) string {
	var below []string
	for _, name := range names {
		if strings.HasPrefix(name, key+"-") {
			below = append(below, name)
		}
	}
	if len(below) == 0 {
		return ": settings are lines `name: value`, not indented"
	}
	return ": write " + strings.Join(below, ", ") + " as lines of their own, not indented"
}

// validate refuses settings that no flag would accept.
func (f yamlFile) validate(app *kong.Application) error {
	names := slices.DeleteFunc(flagNames(app), func(name string) bool { return slices.Contains(notInFile, name) })
	keys := slices.SortedFunc(maps.Keys(f.settings), func(a, b string) int {
		return cmp.Or(f.settings[a].Line-f.settings[b].Line, f.settings[a].Column-f.settings[b].Column)
	})
	for _, key := range keys {
		node := f.settings[key]
		line := node.Line
		wrong := func(line int, format string, args ...any) error {
			return fmt.Errorf("%s, line %d: "+format, append([]any{f.name, line}, args...)...)
		}
		switch {
		case slices.Contains(notInFile, key):
			return wrong(line, "%q can't be set in a file", key)
		case !slices.Contains(names, key) && node.Kind == yaml.MappingNode:
			return wrong(line, "there is no setting %q with nested ones%s", key, notNested(key, names))
		case !slices.Contains(names, key):
			meant := suggest(key, names)
			return wrong(line, "there is no setting %q%s", key, meant.question(meant.setting))
		case strings.HasPrefix(node.Tag, "!") && !strings.HasPrefix(node.Tag, "!!"):
			return wrong(line, "%q has the YAML tag %s, which would be ignored: write the value itself, in quotes if it begins with !", key, node.Tag)
		case key == "peers" && peersInComment.MatchString(node.LineComment):
			return wrong(line, "%q is a comment, so these peers would be ignored: write HOST:PORT#ID without a space", node.LineComment)
		case (key == "peers" || key == "http-trusted-proxies") && node.Kind == yaml.SequenceNode:
			for _, entry := range node.Content {
				if entry.Kind != yaml.ScalarNode || entry.Value == "" {
					return wrong(entry.Line, "%q takes an address in each line of its list", key)
				}
			}
		case key == "audit-prefixes" && node.Kind == yaml.SequenceNode:
			for _, entry := range node.Content {
				if entry.Kind != yaml.ScalarNode {
					return wrong(entry.Line, "%q takes a prefix in each line of its list: write it in quotes if it ends with a colon", key)
				}
			}
		case node.Kind != yaml.ScalarNode:
			return wrong(line, "%q takes a single value", key)
		}
	}
	return f.checkIDs()
}

// A space before #ID makes a YAML comment of the ID and the rest of the line.
var (
	peersInComment = regexp.MustCompile(`^#\d+\s*,\s*\S+:\d+`)
	idInComment    = regexp.MustCompile(`^#\d+\s*(#|$)`)
)

// checkIDs refuses a comment that looks like the ID of a peer. The node would use the position in the list instead.
func (f yamlFile) checkIDs() error {
	peers := f.settings["peers"]
	for _, entry := range append([]*yaml.Node{&peers}, peers.Content...) {
		if idInComment.MatchString(entry.LineComment) {
			return fmt.Errorf("%s, line %d: %q is a comment, not the ID of a peer: for an ID write HOST:PORT#ID without a space; "+
				"if the cluster has already run with this list, remove the comment instead, because each node must keep its ID", f.name, entry.Line, entry.LineComment)
		}
	}
	return nil
}

// yamlValue returns a setting in the format of its flag.
func yamlValue(node *yaml.Node) string {
	if node.Kind != yaml.SequenceNode {
		return node.Value
	}
	var entries []string
	for _, entry := range node.Content {
		entries = append(entries, entry.Value)
	}
	return strings.Join(entries, ",")
}

func flagNames(app *kong.Application) (names []string) {
	for _, flag := range app.Flags {
		names = append(names, flag.Name)
	}
	return names
}
