package manual

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A lan is an operator's shell, in a network with machines that have Stile's package. The programs in testdata/lan stand
// in for ssh and systemd.
type lan struct {
	t  *testing.T
	sh *shell
}

func newLAN(t *testing.T, programs string, machines ...int) *lan {
	ctx, cancel := context.WithTimeout(t.Context(), pageLimit)
	t.Cleanup(cancel)
	standIns, err := filepath.Abs("testdata/lan")
	ok(t, err)
	packaged, err := filepath.Abs(root + "/server/deploy/systemd/stiled.yaml")
	ok(t, err)
	l := &lan{t, startShell(ctx, t, programs)}
	l.must(fmt.Sprintf(`mkdir machines && export PATH=%q:"$PATH" MACHINES="$PWD/machines" PACKAGED_SETTINGS=%q`, standIns, packaged))
	for _, number := range machines {
		l.must(fmt.Sprint("boot ", number))
	}
	return l
}

func (l *lan) must(command string) string {
	l.t.Helper()
	printed, succeeded := l.sh.run(l.t, command)
	if !succeeded {
		l.fail(command, printed)
	}
	return printed
}

func (l *lan) fail(command, printed string) {
	l.t.Helper()
	logs, _ := l.sh.run(l.t, `tail -v -n 20 *.log prod/nodes/*/*.log; for m in machines/10.*; do echo "$m"; ssh "${m#*/}" tail -n 20 /var/lib/journal; done`)
	l.t.Fatalf("$ %s\n%s\n%s", command, printed, logs)
}

// refuses runs a command that must fail with the words.
func (l *lan) refuses(command, words string) {
	l.t.Helper()
	printed, succeeded := l.sh.run(l.t, command)
	if succeeded || !strings.Contains(printed, words) {
		l.t.Fatalf("want a failure with %q:\n$ %s\n%s", words, command, printed)
	}
}

// await repeats a command until it succeeds.
func (l *lan) await(command string) {
	l.t.Helper()
	deadline := time.Now().Add(repeatLimit)
	for {
		printed, succeeded := l.sh.run(l.t, command)
		if succeeded {
			return
		}
		if time.Now().After(deadline) {
			l.fail(command, printed)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

// A printedStep is a numbered step that stile setup prints.
type printedStep struct{ text, commands string }

var stepNumber = regexp.MustCompile(`\n\n\d+\. `)

func printedSteps(printed string) (steps []printedStep) {
	for _, step := range stepNumber.Split(printed, -1)[1:] {
		text, commands, _ := strings.Cut(step, "\n       ")
		steps = append(steps, printedStep{strings.Join(strings.Fields(text), " "), strings.TrimSpace(commands)})
	}
	return steps
}

// prometheusHost is the machine of Prometheus.
const prometheusHost = "10.0.0.50"

// follow runs a command of stile setup, and then the commands of its steps as they are printed.
func (l *lan) follow(command string) {
	l.t.Helper()
	steps := printedSteps(l.must(command))
	if len(steps) == 0 {
		l.t.Fatalf("%s prints no step", command)
	}
	for _, s := range steps {
		l.t.Log(s.text)
		commands := strings.ReplaceAll(s.commands, "PROMETHEUS", prometheusHost)
		switch {
		case commands == "", strings.HasPrefix(s.text, "If you want"):
		case strings.HasPrefix(s.text, "Check "), strings.HasPrefix(s.text, "Wait "):
			l.await(commands)
		default:
			l.must(commands)
		}
	}
}

// hold takes a lock, and returns a function that checks that it is still held.
func (l *lan) hold(key string) (check func()) {
	l.t.Helper()
	const url = "STILE_URL_FILE=prod/clients.url "
	token := strings.TrimSpace(l.must(url + "stile acquire " + key + " --lease 1h"))
	return func() {
		l.t.Helper()
		l.must(url + "stile keep " + key + " --lease 1h --token " + token)
	}
}
