package setup

import (
	"fmt"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

// manual is the address of the manual's pages.
const manual = "https://github.com/stile-lock/stile/blob/main/docs/"

// A plan is what a command prints: what it has done, and what the operator does next.
type plan struct {
	facts []string
	steps []step
}

type step struct {
	text     string
	commands []string
}

func (p *plan) say(format string, args ...any) {
	p.facts = append(p.facts, fmt.Sprintf(format, args...))
}

// add joins the commands, so that they can be pasted together: the first failure stops the rest, and ssh can't read the rest as its input.
func (p *plan) add(text string, commands ...string) {
	p.addJoined(text, " &&", commands)
}

// addIndependent is add for commands of which some may fail.
func (p *plan) addIndependent(text string, commands ...string) {
	p.addJoined(text, " ; \\", commands)
}

func (p *plan) addJoined(text, joint string, commands []string) {
	s := step{text: text}
	for i, command := range commands {
		if i < len(commands)-1 {
			command += joint
		}
		s.commands = append(s.commands, command)
	}
	p.steps = append(p.steps, s)
}

func (p *plan) String() string {
	var b strings.Builder
	for _, fact := range p.facts {
		indent := ""
		if strings.HasPrefix(fact, "- ") {
			indent = "  "
		}
		b.WriteString(wrap(fact, indent))
	}
	for i, s := range p.steps {
		b.WriteString("\n" + wrap(fmt.Sprintf("%d. %s", i+1, s.text), "   "))
		for _, command := range s.commands {
			b.WriteString("       " + command + "\n")
		}
	}
	return b.String()
}

const lineWidth = 100

// wrap breaks a text only at spaces, so that paths and flags stay whole.
func wrap(text, indent string) string {
	words := strings.Split(text, " ")
	wrapped, line := "", words[0]
	for _, word := range words[1:] {
		if len(line)+1+len(word) > lineWidth {
			wrapped += line + "\n"
			line = indent + word
		} else {
			line += " " + word
		}
	}
	return wrapped + line + "\n"
}

var plainWord = lazy.Regexp(`^[\w./:,@+=-]+$`)

// quote makes a text one word of a shell.
func quote(text string) string {
	if plainWord().MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// stile returns a command that runs with a URL of the directory.
func (c *cluster) stile(urlFile, arguments string) string {
	return "STILE_URL_FILE=" + quote(c.dir.path(urlFile)) + " stile " + arguments
}

// until repeats a command until it succeeds.
func until(command string) string { return "until " + command + "; do sleep 1; done" }

// addCheck is the last step of a change to the nodes.
func (c *cluster) addCheck(p *plan) {
	p.add("Wait until locks work, and until no node has a problem:", until(c.stile(operatorsURL, "check")), until(c.stile(operatorsURL, "status")))
}
