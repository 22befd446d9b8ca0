package releases

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Break is a change that can break a program written for the latest release.
type Break struct {
	// Name is what the upgrade step must have in backticks. It is the full name, with its package or its
	// program, so that a step for one thing covers no other thing.
	Name string
	// Change says what has happened.
	Change string
}

// markup matches a block of code, a heading that ends a section of the changelog, or a name in backticks.
var markup = regexp.MustCompile("(?s:```.*?```)|(?m:^(#{1,3} .*))|`([^`]+)`")

// namesUnder returns what a section of the changelog has in backticks.
func namesUnder(heading, changelog string) []string {
	var names []string
	var current string
	for _, match := range markup.FindAllStringSubmatch(changelog, -1) {
		if match[1] != "" {
			current = strings.TrimSpace(match[1])
		} else if match[2] != "" && current == heading {
			// A line may end within a name.
			names = append(names, strings.Join(strings.Fields(match[2]), " "))
		}
	}
	return names
}

// CheckBreaks returns an error unless the changelog's steps for the upgrade from the latest release name each break.
func CheckBreaks(changelog string, breaks []Break) error {
	heading := "### Upgrade from " + Latest()
	named := namesUnder(heading, changelog)
	var lines []string
	for _, b := range breaks {
		if !slices.Contains(named, b.Name) {
			named = append(named, b.Name) // One line for each name is enough.
			lines = append(lines, fmt.Sprintf("  `%s`  (%s)", b.Name, b.Change))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	return fmt.Errorf("these changes break programs written for %s, and have no upgrade step:\n%s\n"+
		"Undo each change, or write its step in CHANGELOG.md under %q, with the name in backticks exactly as above",
		Latest(), strings.Join(lines, "\n"), heading)
}
