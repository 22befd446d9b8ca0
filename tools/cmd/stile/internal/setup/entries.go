package setup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// An entry is a name at the top of a YAML file, with its value.
type entry struct {
	name  string
	value *yaml.Node
	line  int // from 1
}

func parseEntries(content []byte) ([]entry, error) {
	var document yaml.Node
	err := yaml.Unmarshal(content, &document)
	if err != nil {
		return nil, err
	}
	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("it has no names with values")
	}
	var entries []entry
	for pair := range slices.Chunk(document.Content[0].Content, 2) {
		entries = append(entries, entry{name: pair[0].Value, value: pair[1], line: pair[0].Line})
	}
	return entries, nil
}

func find(entries []entry, name string) int {
	return slices.IndexFunc(entries, func(e entry) bool { return e.name == name })
}

// withEntry replaces the lines of an entry by text, which has the name too. It adds a missing entry at the end, and an
// empty text removes the entry. All other lines stay as the operator wrote them, which an encoder would not achieve.
func withEntry(content []byte, name, text string) ([]byte, error) {
	entries, err := parseEntries(content)
	if err != nil {
		return nil, err
	}
	lines := slices.Collect(strings.Lines(string(bytes.TrimSuffix(content, []byte("\n"))) + "\n"))
	from, to := linesOf(lines, entries, find(entries, name))
	changed := []byte(strings.Join(slices.Replace(lines, from, to, text), ""))

	after, err := parseEntries(changed)
	hasRightEntry := (find(after, name) >= 0) == (text != "")
	if err != nil || !hasRightEntry || !slices.Equal(namesBeside(entries, name), namesBeside(after, name)) {
		return nil, fmt.Errorf("can't change its entry %s without damage: let each entry begin a line, let no other entry refer to this one, and keep at least one other entry", name)
	}
	return changed, nil
}

// linesOf returns the range of the entry with an index, without the comments that follow it. For -1 it is the empty range at the end.
func linesOf(lines []string, entries []entry, at int) (from, to int) {
	if at < 0 {
		return len(lines), len(lines)
	}
	// The parser knows more kinds of line ends, so its numbers can be too high.
	from = min(entries[at].line-1, len(lines))
	to = len(lines)
	if at+1 < len(entries) {
		to = min(entries[at+1].line-1, to)
	}
	for to > from && isBetweenEntries(lines[to-1]) {
		to--
	}
	return from, to
}

func isBetweenEntries(line string) bool {
	return strings.HasPrefix(line, "#") || strings.TrimSpace(line) == ""
}

func namesBeside(entries []entry, name string) (others []string) {
	for _, e := range entries {
		if e.name != name {
			others = append(others, e.name)
		}
	}
	return others
}

func (d *directory) readEntries(file string) ([]entry, error) {
	content, err := d.read(file)
	if err != nil {
		return nil, err
	}
	entries, err := parseEntries(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; correct the file", d.path(file), err)
	}
	return entries, nil
}

// setEntry applies withEntry to a file.
func (d *directory) setEntry(file, name, text string) error {
	content, err := d.read(file)
	if err != nil {
		return err
	}
	content, err = withEntry(content, name, text)
	if err != nil {
		return fmt.Errorf("%s: %w", d.path(file), err)
	}
	d.write(file, content)
	return nil
}
