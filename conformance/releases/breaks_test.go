package releases

import (
	"strings"
	"testing"
)

func TestABreakNeedsItsStep(t *testing.T) {
	const step = "- Replace `client.Client.Once` with `client.Client.RunOnce`.\n"
	heading := "### Upgrade from " + Latest() + "\n\n"
	const once = "client.Client.Once"
	for _, c := range []struct {
		about, changelog, name string
		isAccepted             bool
	}{
		{"its step", "## [Unreleased]\n\n" + heading + step, once, true},
		{"a section that a release has dated", "## [1.0.0] - 2027-01-05\n\n" + heading + step, once, true},
		{"a subsection", heading + "#### Go\n\n" + step, once, true},
		{"CRLF", strings.ReplaceAll(heading+step, "\n", "\r\n"), once, true},
		{"a step after a block of code", heading + "```sh\n# a comment\n```\n\n" + step, once, true},
		{"a name on two lines", heading + "- Remove `stiled\n  --takeback`.\n", "stiled --takeback", true},
		{"no changelog", "", once, false},
		{"an empty section", heading, once, false},
		{"the section before", "### Added\n\n" + step + heading, once, false},
		{"the next section", heading + "### Added\n\n" + step, once, false},
		{"the next version", heading + "## [0.9.0]\n\n" + step, once, false},
		{"the steps of another release", "### Upgrade from 5faefe95\n\n" + step, once, false},
		{"no backticks", heading + "- Replace client.Client.Once.\n", once, false},
		{"a name between two names", heading + "`a`/`b`\n", "/", false},
		{"a block of code", heading + "```\n" + step + "```\n", once, false},
		{"the step of a member", heading + step, "client.Client", false},
		{"the step of the type", heading + "`client.Client`\n", once, false},
		{"a part of the name", heading + "`Client.Once`, `Once`\n", once, false},
		{"a longer name", heading + "`client.Client.OncePer`\n", once, false},
		{"another language", heading + "`stile_lock.Client.once`\n", "stile_lock::Client::once", false},
	} {
		err := CheckBreaks(c.changelog, []Break{{c.name, "removed"}})
		if (err == nil) != c.isAccepted {
			t.Errorf("%s: got the error %v", c.about, err)
		}
	}
}

func TestARefusalSaysWhatToWrite(t *testing.T) {
	heading := "### Upgrade from " + Latest()
	err := CheckBreaks(heading+"\n`.why`\n", []Break{{".why", "removed"}, {".kept", "removed"}, {".kept", "also removed"}})
	if err == nil {
		t.Fatal("the step of one break has covered another break")
	}
	said := err.Error()
	if strings.Count(said, "`.kept`") != 1 || strings.Contains(said, ".why") || !strings.Contains(said, heading) {
		t.Errorf("the error is: %s", said)
	}
}
