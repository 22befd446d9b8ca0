package accounts

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// Limits of aliases, by which a small file can stand for a huge or an endless one.
const (
	maxExpanded   = 16 << 20 // bytes
	maxMergeDepth = 16
	bytesPerNode  = 4 // what counts for the punctuation around a value
)

// walker reads YAML nodes, and follows aliases and merge keys (https://yaml.org/type/merge.html).
// The decoder of package yaml would do that too, but it would lose the order and the lines.
type walker struct {
	expanded int // the size of what was visited
}

// visit returns the node, or what it is an alias of.
func (w *walker) visit(n *yaml.Node) (*yaml.Node, error) {
	target := n
	if n.Kind == yaml.AliasNode {
		target = n.Alias
	}
	w.expanded += len(target.Value) + bytesPerNode
	if w.expanded > maxExpanded {
		return nil, errorAt(n, "with its aliases written out, the file would have more than %d MiB: share shorter lists", maxExpanded>>20)
	}
	return target, nil
}

// itemsOf returns the items of a list. Any other node is a list of one item.
func itemsOf(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

// eachPair calls f for the entries of a mapping, and then for the merged entries that these don't
// override. want describes the mapping for an error.
func (w *walker) eachPair(n *yaml.Node, want string, f func(name, value *yaml.Node) error) error {
	given := map[string]bool{}
	return w.eachMergedPair(n, want, 0, func(name, value *yaml.Node) error {
		if given[name.Value] {
			return nil
		}
		given[name.Value] = true
		return f(name, value)
	})
}

// eachMergedPair calls f for all entries of a mapping, those that override others first.
func (w *walker) eachMergedPair(n *yaml.Node, want string, depth int, f func(name, value *yaml.Node) error) error {
	switch {
	case n.Kind != yaml.MappingNode:
		return errorAt(n, "want %s", want)
	case depth > maxMergeDepth:
		return errorAt(n, "merges are nested more than %d deep: does this entry merge itself?", maxMergeDepth)
	}
	lines := map[string]int{}
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		name, err := w.visit(pair[0])
		if err != nil {
			return err
		}
		value, err := w.visit(pair[1])
		if err != nil {
			return err
		}
		line, twice := lines[name.Value]
		lines[name.Value] = pair[0].Line
		switch {
		case twice && name.Tag == "!!merge":
			err = errorAt(pair[0], "<< is in line %d already: merge several as <<: [*first, *second]", line)
		case twice:
			err = errorAt(pair[0], "%.80q is in line %d already", name.Value, line)
		case name.Tag == "!!merge":
			merged = itemsOf(value)
		default:
			err = f(name, value)
		}
		if err != nil {
			return err
		}
	}
	for _, item := range merged {
		mapping, err := w.visit(item)
		if err != nil {
			return err
		}
		err = w.eachMergedPair(mapping, "after << an alias of settings, like *defaults, or a list of such aliases", depth+1, f)
		if err != nil {
			return err
		}
	}
	return nil
}
