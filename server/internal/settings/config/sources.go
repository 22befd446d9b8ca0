package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/stile-lock/stile/server/internal/settings/userfile"
	"github.com/stile-lock/stile/server/internal/settings/yamlwalk"
)

// yamlFile is a parsed settings file.
type yamlFile struct {
	name     string
	settings map[string]yaml.Node // by flag name without the dashes
	lines    map[string]int       // line numbers of the names
}

// bareIPv6 matches an address in brackets that is not in quotes or in a comment.
var bareIPv6 = regexp.MustCompile(`(?m)^[^#"'\n]*?(\[[0-9a-fA-F:.]+(%\w+)?\]:\d+)`)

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
	if len(bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("\ufeff")))) == 0 {
		return f, Temporary{fmt.Errorf("%s is empty: restore it, or leave --config out", f.name)}
	}
	dec := yaml.NewDecoder(bytes.NewReader(raw))
	var doc yaml.Node
	err = dec.Decode(&doc)
	if errors.Is(err, io.EOF) {
		return f, nil // nothing but comments
	}
	if err == nil {
		err = f.readSettings(doc.Content[0])
		if err != nil && doc.Content[0].Kind == yaml.MappingNode {
			return f, fmt.Errorf("%s, %w", f.name, err)
		}
	}
	if err != nil {
		err = userfile.ExplainYAML(raw, err)
	}
	if addr := bareIPv6.FindSubmatch(raw); err != nil && addr != nil {
		err = fmt.Errorf("%w; YAML takes brackets for a list, so put the value with %s in quotes", err, addr[1])
	}
	if err != nil {
		return f, fmt.Errorf("%s is not a YAML file of `setting: value` lines: %w", f.name, err)
	}
	// The decoder would ignore a second document.
	var more yaml.Node
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) {
		return f, fmt.Errorf("%s has more than one YAML document: settings after a line `---` would be ignored", f.name)
	}
	return f, nil
}

// maxSettings is far more than a node has.
const maxSettings = 1000

// readSettings takes the settings from the top of a document. No alias is left in a value or in the items of a list,
// and validate refuses whatever is nested more deeply.
func (f *yamlFile) readSettings(top *yaml.Node) error {
	f.settings, f.lines = map[string]yaml.Node{}, map[string]int{}
	if isNull(top) {
		return nil // a line `---`, and comments
	}
	var walker yamlwalk.Walker
	return walker.EachPair(top, "the name of a setting, a colon, a space and a value", func(name, value *yaml.Node) (err error) {
		if isNull(name) {
			return nil // earlier releases ignore such an entry
		}
		if len(f.settings) == maxSettings {
			return yamlwalk.ErrorAt(name, "there are more than %d settings: give the right file", maxSettings)
		}
		for i, item := range value.Content {
			value.Content[i], err = walker.Visit(item)
			if err != nil {
				return err
			}
		}
		setting := name.Value
		if name.Tag == "!!binary" {
			_ = name.Decode(&setting) // validate refuses a name that is not base64
		}
		_, isGiven := f.settings[setting] // the walker compares names as they are written, not as they decode
		if !isGiven {
			f.settings[setting], f.lines[setting] = *value, name.Line
		}
		return nil
	})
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
	keys := slices.SortedFunc(maps.Keys(f.settings), func(a, b string) int { return f.lines[a] - f.lines[b] })
	for _, key := range keys {
		node, line := f.settings[key], f.lines[key]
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
	return nil
}

// A space before #ID makes a YAML comment of the ID and the rest of the line.
var (
	peersInComment = regexp.MustCompile(`^#\d+\s*,\s*\S+:\d+`)
	idInComment    = regexp.MustCompile(`^#\d+\s*(#|$)`)
)

// lostIDs returns warnings about comments that look like the ID of a peer. They may only number the lines.
func (f yamlFile) lostIDs() (warnings []string) {
	peers := f.settings["peers"]
	for _, entry := range append([]*yaml.Node{&peers}, peers.Content...) {
		if idInComment.MatchString(entry.LineComment) {
			warnings = append(warnings, fmt.Sprintf("%s, line %d: %q is a comment, not the ID of a peer: for an ID write HOST:PORT#ID without a space", f.name, entry.Line, entry.LineComment))
		}
	}
	return warnings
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
