// Package yamlwalk follows the aliases and merge keys (https://yaml.org/type/merge.html) in the YAML files of a node.
// The decoder of package yaml would do that too, but it would lose the order and the lines.
package yamlwalk

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// The limit of aliases, by which a small file can stand for a huge one.
const (
	maxExpanded  = 16 << 20 // bytes
	bytesPerNode = 4        // what counts for the punctuation around a value
)

// ErrorAt returns an error that names the line of the node.
func ErrorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{n.Line}, args...)...)
}

// Walker reads the nodes of one file, and enforces the limits.
type Walker struct {
	expanded int // the size of what was visited
}

// Visit returns the node. For an alias, it returns the value as if that were written in the place of the alias.
func (w *Walker) Visit(n *yaml.Node) (*yaml.Node, error) {
	if n.Kind == yaml.AliasNode {
		value := *n.Alias
		value.Line, value.Column, value.LineComment = n.Line, n.Column, n.LineComment
		n = &value
	}
	w.expanded += len(n.Value) + bytesPerNode
	if w.expanded > maxExpanded {
		return nil, ErrorAt(n, "with its aliases written out, the file would have more than %d MiB: share shorter lists", maxExpanded>>20)
	}
	return n, nil
}

// ItemsOf returns the items of a list. Any other node is a list of one item.
func ItemsOf(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

// EachPair calls f for the entries of a mapping, and then for the merged entries that these don't
// override. want describes the mapping for an error.
func (w *Walker) EachPair(n *yaml.Node, want string, f func(name, value *yaml.Node) error) error {
	given := map[string]bool{}
	return w.eachMergedPair(n, want, map[*yaml.Node]bool{}, func(name, value *yaml.Node) error {
		if given[name.Value] {
			return nil
		}
		given[name.Value] = true
		return f(name, value)
	})
}

// eachMergedPair calls f for all entries of a mapping, those that override others first. finished has the
// mappings that it has begun, by their first name, which an alias shares with its value.
func (w *Walker) eachMergedPair(n *yaml.Node, want string, finished map[*yaml.Node]bool, f func(name, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return ErrorAt(n, "want %s", want)
	}
	if len(n.Content) == 0 {
		return nil
	}
	first := n.Content[0]
	isFinished, isBegun := finished[first]
	switch {
	case isFinished:
		return nil // a second merge adds nothing
	case isBegun:
		return ErrorAt(n, "an entry can't merge itself: name another one after <<")
	}
	finished[first] = false
	lines := map[string]int{}
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		name, err := w.Visit(pair[0])
		if err != nil {
			return err
		}
		value, err := w.Visit(pair[1])
		if err != nil {
			return err
		}
		line, twice := lines[name.Value]
		lines[name.Value] = pair[0].Line
		switch {
		case twice && name.Tag == "!!merge":
			err = ErrorAt(pair[0], "<< is in line %d already: merge several as <<: [*first, *second]", line)
		case twice:
			err = ErrorAt(pair[0], "%.80q is in line %d already: remove one of them", name.Value, line)
		case name.Tag == "!!merge":
			merged = ItemsOf(value)
		default:
			err = f(name, value)
		}
		if err != nil {
			return err
		}
	}
	for _, item := range merged {
		mapping, err := w.Visit(item)
		if err != nil {
			return err
		}
		err = w.eachMergedPair(mapping, "after << an alias of settings, like *defaults, or a list of such aliases", finished, f)
		if err != nil {
			return err
		}
	}
	finished[first] = true
	return nil
}
