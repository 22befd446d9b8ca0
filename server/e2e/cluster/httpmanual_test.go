package cluster

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

// manualURL is the node in the manual's examples.
const manualURL = "http://127.0.0.1:5627"

// recipe returns the only fenced block of a page that contains the phrase. A relative path begins at the repository's root.
func recipe(t *testing.T, page, phrase string) string {
	t.Helper()
	if !filepath.IsAbs(page) {
		page = filepath.Join("../../..", page)
	}
	text, err := os.ReadFile(page)
	ok(t, err)
	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], phrase) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), phrase)
	}
	return found[0]
}

// httpExamples returns the programs of the manual, by the interpreter that runs them.
func httpExamples(t *testing.T) map[string]string {
	t.Helper()
	need.Program(t, "curl")
	return map[string]string{
		"sh":   recipe(t, "docs/http.md", "# acquire"),
		"php":  recipe(t, "docs/http.md", "<?php"),
		"ruby": recipe(t, "docs/http.md", "require_relative"),
	}
}

// saveExample saves a program beside a copy of the file that it loads, as a reader does, and returns its path.
func saveExample(t *testing.T, language, program, url string) string {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{"example": program}
	if name, has := recipeFiles[language]; has {
		text, err := os.ReadFile(filepath.Join("../../../client/http", name))
		ok(t, err)
		files[name] = string(text)
	}
	for name, text := range files {
		ok(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, manualURL, url)), 0o600))
	}
	return filepath.Join(dir, "example")
}

// The manual's programs run at the same time, for the same key. Each needs longer than its lease.
func TestHTTPExamples(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false, longTimeout)
	url := c.startWeb(nil).urls[1]
	examples := httpExamples(t)
	prepare := func(language, program, want string) (run func()) {
		interpreter, path := need.Program(t, language), saveExample(t, language, program, url)
		return func() {
			got := printed(t, interpreter, path)
			if !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("the example\n%s\nprints\n%s", program, got)
			}
		}
	}
	const key = `,"key":"orders/42"}\n`
	prepare("sh", examples["sh"], `^{"holder":{"token":"\d+",.*"value":"ann","by":"http@[\d.]+","held_for":[\d.]+,"waiting":0}`+key+
		`{"token":"\d+","lease":30,"safe_for":(?:29\.[7-9]|30)[.\d]*`+key+`{"token":"\d+"`+key+`$`)()

	const steps = `^step 1 with token (\d+)\nstep 2 with token \d+\nstep 3 with token \d+\nstep 4 with token \d+\n$`
	var running sync.WaitGroup
	for language, phrase := range map[string]string{"php": "<?php", "ruby": "do |token|"} {
		running.Go(prepare(language, examples[language], steps))
		// Programs have copied the recipes of the latest release.
		old := recipe(t, filepath.Join(releasedFiles(t), "docs", "http.md"), phrase)
		running.Go(prepare(language, strings.ReplaceAll(old, "orders/42", "orders/released"), steps))
	}
	running.Wait()
	if held := c.status(1).Held; held != 0 {
		t.Errorf("%d keys are still held", held)
	}
}

// runExample runs an example, and returns its exit status, its standard output and its error output.
func runExample(t *testing.T, language, program, url string) (status int, output, complaint string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(need.Program(t, language), saveExample(t, language, program, url))
	cmd.Env = append(rig.Environ(), "no_proxy=*", "LOCKS_URL="+url)
	cmd.Stdout = &out
	process := rig.Spawn(t, cmd)
	status, err := process.Wait(rig.Patience)
	ok(t, err)
	return status, out.String(), strings.Join(process.Lines(), "\n")
}

var (
	busyKey = recipeCase{acquire: []reply{conflict("timeout")}}
	// After a soft break, only the renewal fails.
	softBreak = recipeCase{acquire: []reply{granted(3, 6)}, renew: []reply{gone}}
)

func TestTheShellExampleStopsAtAFailure(t *testing.T) {
	t.Parallel()
	// A reader may paste the script into a terminal, whose shell must go on.
	script := httpExamples(t)["sh"] + "echo status $?\n"
	for _, c := range []struct {
		day      string
		server   recipeCase
		work     string // a command that the script runs after it has shown the holder
		requests string
		status   string // of the script
		says     string
	}{
		{"failed work", recipeCase{}, "sh -c 'echo no space >&2; exit 3'", "POST GET DELETE ", "3", "no space"},
		{"a busy key", busyKey, "", "POST ", "22", "409"},
		{"a redirect", recipeCase{acquire: []reply{says(301, "")}}, "", "POST ", "47", "redirect"},
		{"no active node", recipeCase{acquire: []reply{says(503, "")}}, "", "POST ", "22", "503"},
		{"a soft break", softBreak, "", "POST GET PUT DELETE ", "22", "410"},
		{"a loss that only the release shows", recipeCase{release: []reply{gone}}, "", "POST GET PUT DELETE ", "22", "410"},
	} {
		for _, shell := range []string{"sh", "bash"} {
			t.Run(shell+" with "+c.day, func(t *testing.T) {
				server := startScripted(t, c.server, nil)
				program := strings.Replace(script, "# show the holder", "\n"+c.work, 1)
				_, output, complaint := runExample(t, shell, program, server.URL)
				if server.requests() != c.requests {
					t.Errorf("it sends %q, want %q", server.requests(), c.requests)
				}
				if !strings.HasSuffix(output, "status "+c.status+"\n") || !strings.Contains(complaint, c.says) {
					t.Errorf("it prints %q and %q, want status %s and %q", output, complaint, c.status, c.says)
				}
			})
		}
	}
}

// A shell ignores set -e in a subshell whose status is tested.
func TestTheShellExampleStopsAlthoughItsStatusIsTested(t *testing.T) {
	t.Parallel()
	script := strings.TrimSpace(httpExamples(t)["sh"]) + " || echo status $?\n"
	script = strings.Replace(script, "# renew", "\necho working", 1)
	for _, shell := range []string{"sh", "bash"} {
		for _, c := range []struct {
			server recipeCase
			works  bool
		}{{busyKey, false}, {softBreak, false}, {recipeCase{release: []reply{gone}}, true}} {
			_, output, _ := runExample(t, shell, script, startScripted(t, c.server, nil).URL)
			if strings.Contains(output, "working") != c.works || !strings.HasSuffix(output, "status 22\n") {
				t.Errorf("%s prints %q", shell, output)
			}
		}
	}
}

func TestThePHPAndRubyExamplesStopAtAFailure(t *testing.T) {
	t.Parallel()
	examples := httpExamples(t)
	for _, c := range []struct {
		server         recipeCase
		requests, says string
	}{
		{busyKey, "POST CANCEL ", "LockError"},
		{softBreak, "POST PUT DELETE ", "LockLost"},
	} {
		for language := range recipeFiles {
			t.Run(language+" with "+c.says, func(t *testing.T) {
				server := startScripted(t, c.server, nil)
				status, output, complaint := runExample(t, language, examples[language], server.URL)
				if status == 0 || !strings.Contains(output+complaint, c.says) {
					t.Errorf("it ends with status %d, and prints %q and %q", status, output, complaint)
				}
				if server.requests() != c.requests {
					t.Errorf("it sends %q, want %q", server.requests(), c.requests)
				}
			})
		}
	}
}

func TestTheManualsLongWaitGets202ForABusyKey(t *testing.T) {
	t.Parallel()
	curl := need.Program(t, "curl")
	need.Program(t, "openssl")
	addr := freeAddr(t, "127.0.0.1")
	rig.Serve(t, rig.Command(stiled, t.TempDir(), "--http", addr))
	printed(t, curl, "-fsS", "http://"+addr+"/v1/locks?key=orders/42", "-d", "lease=600")

	var script, shown string
	for line := range strings.Lines(recipe(t, "docs/http.md", "poll=5")) {
		if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
			script += strings.ReplaceAll(command, manualURL, "http://"+addr)
		} else {
			shown += line
		}
	}
	got := printed(t, need.Program(t, "sh"), "-ec", script)
	waitLeft := regexp.MustCompile(`"wait":2[\d.]+`)
	if waitLeft.ReplaceAllString(got, "") != waitLeft.ReplaceAllString(shown, "") {
		t.Errorf("it prints\n%sand the manual shows\n%s", got, shown)
	}
}
