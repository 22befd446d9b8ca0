package shelldoc_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/cmd/stile/shelldoc"
)

var rewrite = flag.Bool("rewrite", false, "write the commands into docs/cli-reference.md")

func TestReference(t *testing.T) {
	const (
		path  = "../../../../docs/cli-reference.md"
		begin = "<!-- commands: written by make generate -->\n"
		end   = "<!-- end of commands -->\n"
	)
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), begin)
	got, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("docs/cli-reference.md lacks the line %q or %q", begin, end)
	}
	want := reference(application(t))
	if got == want {
		return
	}
	if !*rewrite {
		t.Fatal("docs/cli-reference.md differs from the help texts of stile. To rewrite the page: make generate")
	}
	err = os.WriteFile(path, []byte(before+begin+want+end+after), 0o644)
	if err != nil {
		t.Fatal(err)
	}
}

// guides has, for each command, a link to the page that explains it. The reference leaves out
// the command's long help, which would repeat that page. TestLinks checks the links.
var guides = map[string]string{
	"lock":          "[Run a command under a lock](command-line.md#run-a-command-under-a-lock)",
	"once":          "[Cron jobs](cron-jobs.md)",
	"lead":          "[Leader election](leader-election.md)",
	"acquire":       scriptsGuide,
	"keep":          scriptsGuide,
	"release":       scriptsGuide,
	"holder":        "[Who holds a key](patterns.md#who-holds-a-key)",
	"key-of":        "[Keys](clients.md#keys)",
	"check":         "[Check that locks work](command-line.md#check-that-locks-work)",
	"status":        "[The status](monitoring.md#the-status)",
	"keys":          "[Who is in the way](stuck-locks.md#who-is-in-the-way)",
	"history":       "[Who held it](accounts.md#who-held-it)",
	"break":         "[Breaking a lock](stuck-locks.md#breaking-a-lock)",
	"handoff":       "[Move the active role](cluster.md#move-the-active-role)",
	"top":           "[See holders and waiters](monitoring.md#see-holders-and-waiters)",
	"bench":         "[Measure your own servers](performance.md#measure-your-own-servers)",
	"accounts":      "[See the quotas](accounts.md#see-the-quotas)",
	"setup create":  "[Set it up](cluster.md#set-it-up)",
	"setup account": "[Create an account](accounts.md#create-an-account)",
	"setup renew":   "[Renew the certificates](security.md#renew-the-certificates)",
	"setup nodes":   "[Add, replace or remove a node](cluster.md#add-replace-or-remove-a-node)",
	"old-secrets":   "[Change an account's secret](accounts.md#change-an-accounts-secret)",
}

const scriptsGuide = "[Locks for scripts](command-line.md#locks-for-scripts)"

// reference describes all commands and flags in Markdown.
func reference(app *kong.Application) string {
	page := markdown{literals: literalsOf(app), flagsOfLock: make(map[flagText]bool)}
	var links []string
	for _, n := range shelldoc.Commands(app) {
		links = append(links, fmt.Sprintf("[`%s`](#stile-%s)", n.Path(), strings.ReplaceAll(n.Path(), " ", "-")))
	}
	page.WriteString("\nThe commands are " + strings.Join(links, ", ") + ".\n")
	page.WriteString("\n## Global flags\n\nEvery command accepts these flags. A flag overrides its environment variable.\n\n")
	page.parameters(app.Node)
	for _, n := range shelldoc.Commands(app) {
		page.command(n)
	}
	return page.String()
}

// literalsOf matches the commands, flags and environment variables in a help text, which has no markup.
func literalsOf(app *kong.Application) *regexp.Regexp {
	var names []string
	for _, n := range shelldoc.Commands(app) {
		names = append(names, n.Path())
	}
	commands := `\b(sudo )?stiled?( (` + strings.Join(names, "|") + `))?\b([@-][\w:/]+)?`
	flags := `\B--[a-z][a-z-]*( (\d\w*|quorum|day|week|off|client)\b)?|\B-[a-z]\b|\B--\B`
	return regexp.MustCompile(commands + `|` + flags + `|\b(STILE_\w+|KEY|COMMAND|PREFIX|ACCOUNT)\b|\$\w+`)
}

type markdown struct {
	strings.Builder
	literals    *regexp.Regexp
	flagsOfLock map[flagText]bool
}

// A flagText is a flag's row in a table. Commands share a flag only if its whole row is the same.
type flagText struct{ name, help string }

func (m *markdown) prose(text string) string {
	escaped := strings.NewReplacer("<", "&lt;", "*", `\*`, "~", `\~`).Replace(text)
	return strings.ReplaceAll(m.literals.ReplaceAllString(escaped, "`$0`"), "` `", " ")
}

func (m *markdown) row(name, help string) {
	cell := strings.NewReplacer("|", `\|`).Replace
	m.WriteString("| " + cell(name) + " | " + cell(m.prose(help)) + " |\n")
}

func (m *markdown) command(n *kong.Node) {
	m.WriteString("## stile " + n.Path() + "\n\n" + m.prose(n.Help))
	guide, hasGuide := guides[n.Path()]
	if hasGuide {
		m.WriteString(" Guide: " + guide + ".")
	}
	m.WriteString("\n\n```text\nstile " + n.Path() + shelldoc.PlainSynopsis(n) + "\n```\n\n")
	m.parameters(n)
}

// parameters writes the table of a command's arguments and flags. One row names all flags that
// the table of stile lock has described already.
func (m *markdown) parameters(n *kong.Node) {
	flags := shelldoc.Flags(n)
	if len(n.Positional)+len(flags) == 0 {
		return
	}
	m.WriteString("| argument or flag | description |\n| --- | --- |\n")
	for _, v := range n.Positional {
		m.row("`"+shelldoc.Argument(v)+"`", v.Help)
	}
	var shared []string
	for _, f := range flags {
		text := textOf(f)
		if m.flagsOfLock[text] {
			shared = append(shared, "`--"+f.Name+"`")
			continue
		}
		if n.Name == "lock" {
			m.flagsOfLock[text] = true
		}
		m.row(text.name, text.help)
	}
	if len(shared) > 0 {
		m.WriteString("| " + strings.Join(shared, ", ") + " | As for [`stile lock`](#stile-lock). |\n")
	}
	m.WriteString("\n")
}

func textOf(f *kong.Flag) flagText {
	name, help := strings.Join(shelldoc.Names(f), "`, `"), f.Help
	if !f.IsBool() {
		name += " " + shelldoc.Placeholder(f)
	}
	if f.Required {
		help += " Required."
	}
	for _, variable := range f.Envs {
		help += " Environment variable: " + variable + "."
	}
	return flagText{"`" + name + "`", help}
}
