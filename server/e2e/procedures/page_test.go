package procedures

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A step is one or more sentences of a numbered list, and what an operator does on reading them.
type step struct {
	words string
	do    func()
}

var (
	nextHeading  = regexp.MustCompile(`\n##+ `)
	numberedItem = regexp.MustCompile(`(?m)^\d+\. (.*(?:\n+ +.*)*)`)
	link         = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	yamlBlock    = regexp.MustCompile("(?s)```yaml\n(.*?)```")
)

// section returns the text between a heading of the manual and the next heading.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("../../../docs", page))
	ok(t, err)
	_, below, found := strings.Cut(string(content), "# "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	return nextHeading.Split(below, 2)[0]
}

// documentedFile returns the first YAML file of a section.
func documentedFile(t *testing.T, page, heading string) string {
	t.Helper()
	block := yamlBlock.FindStringSubmatch(section(t, page, heading))
	if block == nil {
		t.Fatalf("%s has no YAML below %q", page, heading)
	}
	return block[1]
}

// documentedSettings returns the manual's file for a node with its own CA. The rig's flag overrides its mode.
func documentedSettings(t *testing.T) string {
	t.Helper()
	return documentedFile(t, "production.md", "A complete configuration file")
}

// numberedSteps returns the words of the numbered lists in a text, without numbers, line ends and links' targets.
func numberedSteps(text string) string {
	var words []string
	for _, item := range numberedItem.FindAllStringSubmatch(text, -1) {
		words = append(words, strings.Fields(link.ReplaceAllString(item[1], "$1"))...)
	}
	return strings.Join(words, " ")
}

// follow takes the steps that a section has, in the section's order. The holders must be able to renew after each step.
// A section that differs from the steps fails the test, but is followed all the same, to show what it does to the locks.
func (c *cluster) follow(page, heading string, steps []step) {
	c.t.Helper()
	written := numberedSteps(section(c.t, page, heading))
	var quotes []string
	for _, s := range steps {
		quotes = append(quotes, s.words)
	}
	quoted := strings.Join(quotes, " ")
	if written != quoted {
		c.t.Errorf("%q in %s has changed, so change the test's steps too.\npage: %s\ntest: %s", heading, page, written, quoted)
	}

	position := func(s step) int { return strings.Index(written, s.words) }
	steps = slices.DeleteFunc(steps, func(s step) bool { return position(s) < 0 })
	slices.SortFunc(steps, func(a, b step) int { return cmp.Compare(position(a), position(b)) })
	for _, s := range steps {
		c.t.Log(s.words)
		s.do()
		for _, p := range c.pairs {
			p.renew()
		}
	}
}
