// Package yamlmap reads a node's YAML files, which map names to values. The decoder of package yaml
// follows the merge keys (https://yaml.org/type/merge.html). This package adds lines, an order and limits.
package yamlmap

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"
)

const (
	// maxExpanded limits the aliases, by which a small file can stand for a huge one.
	maxExpanded  = 16 << 20 // bytes
	bytesPerNode = 4        // what counts for the punctuation around a value

	// maxNames limits a mapping, because the decoder compares each pair of its names.
	maxNames = 20_000
)

// ErrorAt returns an error that names the line of the node.
func ErrorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{n.Line}, args...)...)
}

// Parse returns the top of a file's only document, or nil if the file has nothing but comments.
func Parse(text []byte) (*yaml.Node, error) {
	var doc, more yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	err := dec.Decode(&doc)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("it is not a YAML file: %w; look for a tab, a no-break space, a line of ```, or an IPv6 address without quotes", err)
	}
	err = dec.Decode(&more)
	if !errors.Is(err, io.EOF) {
		return nil, errors.New("it has more than one YAML document: the entries after a line `---` would be ignored")
	}
	c := checker{sizes: map[*yaml.Node]int{}}
	return doc.Content[0], c.check(doc.Content[0])
}

// checker visits each node once. It counts the size that the file would have with its aliases written out.
type checker struct {
	expanded int
	sizes    map[*yaml.Node]int // of the values with an anchor
}

func (c *checker) check(n *yaml.Node) error {
	before := c.expanded
	c.expanded += len(n.Value) + bytesPerNode + c.sizes[n.Alias]
	switch {
	case n.Kind == yaml.AliasNode && c.sizes[n.Alias] == 0:
		return ErrorAt(n, "the alias *%.80s is inside its own value: name another anchor", n.Value)
	case c.expanded > maxExpanded:
		return ErrorAt(n, "with its aliases written out, the file would have more than %d MiB: share shorter lists", maxExpanded>>20)
	}
	for _, child := range n.Content {
		err := c.check(child)
		if err != nil {
			return err
		}
	}
	if n.Anchor != "" {
		c.sizes[n] = c.expanded - before
	}
	if n.Kind == yaml.MappingNode {
		return prepareNames(n)
	}
	return nil
}

// prepareNames readies a mapping for the decoder, which would drop a name like null, forget the lines of
// names, and build an error for each pair of equal names.
func prepareNames(mapping *yaml.Node) error {
	lines := map[string]int{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		name := resolved(pair[0])
		line, isRepeated := lines[name.Value]
		switch {
		case name.Kind != yaml.ScalarNode:
			return ErrorAt(name, "a name can't have braces or brackets: put the text in quotes")
		case isRepeated && name.Tag == "!!merge":
			return ErrorAt(name, "<< is in line %d already: merge several as <<: [*first, *second]", line)
		case isRepeated:
			return ErrorAt(name, "%.80q is in line %d already: remove one of them", name.Value, line)
		case len(lines) == maxNames:
			return ErrorAt(name, "there are more than %d entries: give the right file", maxNames)
		case name.Tag != "!!merge":
			name.Tag = "!!str"
		}
		lines[name.Value] = name.Line
		pair[0] = name
		pair[1].Line, pair[1].Column = name.Line, name.Column
	}
	return nil
}

// resolved returns a copy of the node. For an alias, that is its value as if it were written in the place of the alias.
func resolved(n *yaml.Node) *yaml.Node {
	value := *cmp.Or(n.Alias, n)
	value.Line, value.Column, value.LineComment = n.Line, n.Column, n.LineComment
	return &value
}

// Entry is a name with its value. The value is no alias, and has the line and the column of the name.
type Entry struct {
	Name  string
	Value *yaml.Node
}

// Entries returns the entries of a mapping from [Parse], and those that it merges, in the order of the file.
// want describes the mapping for an error.
func Entries(mapping *yaml.Node, want string) ([]Entry, error) {
	if mapping.Kind != yaml.MappingNode {
		return nil, ErrorAt(mapping, "want %s", want)
	}
	var values map[string]yaml.Node
	err := mapping.Decode(&values)
	if err != nil {
		return nil, ErrorAt(mapping, "%w: after <<, write an alias like *defaults, or a list of such aliases", err)
	}
	var entries []Entry
	for name, value := range values {
		entries = append(entries, Entry{name, resolved(&value)})
	}
	slices.SortFunc(entries, func(a, b Entry) int {
		return cmp.Or(a.Value.Line-b.Value.Line, a.Value.Column-b.Value.Column)
	})
	return entries, nil
}

// Items returns the items of a list, none of which is an alias. Any other value is a list of one item.
func Items(value *yaml.Node) (items []*yaml.Node) {
	if value.Kind != yaml.SequenceNode {
		return []*yaml.Node{value}
	}
	for _, item := range value.Content {
		items = append(items, resolved(item))
	}
	return items
}
