package cluster

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/releases"
)

// These tests ask the programs of the latest release and of this commit for the names that other programs
// may rely on. A name may go only with an upgrade step in the changelog.

// names has what a program offers, by a description such as "stile lock --wait".
type names map[string]offer

type offer struct {
	inStep string // how an upgrade step names it
	partOf string // the description of its command or metric, whose step covers it
}

func (all names) has(description string) bool { return all[description] != offer{} }

// breaks returns what only the release has.
func (now names) breaks(release names) []releases.Break {
	var found []releases.Break
	for _, description := range slices.Sorted(maps.Keys(release)) {
		o := release[description]
		if !now.has(description) && (o.partOf == "" || now.has(o.partOf)) {
			found = append(found, releases.Break{Name: o.inStep, Change: "gone: " + description})
		}
	}
	return found
}

// checkBreaks returns an error unless the changelog has a step for each break.
func checkBreaks(t *testing.T, breaks []releases.Break) error {
	t.Helper()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	ok(t, err)
	return releases.CheckBreaks(string(changelog), breaks)
}

// A step names the largest thing that has gone, and nothing of what is left.
func TestUpgradeStepsNameWhatIsGone(t *testing.T) {
	t.Parallel()
	release, now := names{}, names{}
	release.addMetrics("# TYPE stile_a counter\nstile_a{kind=\"x\"} 1\n" +
		"# TYPE stile_b counter\nstile_b{kind=\"x\",how=\"x\"} 1\nstile_b{kind=\"y\",how=\"y\"} 1\n" +
		"# TYPE stile_c histogram\nstile_c_bucket{le=\"1\"} 1\nstile_c_sum 1\n# TYPE stile_d gauge\nstile_d 1\n")
	now.addMetrics("# TYPE stile_b counter\nstile_b{kind=\"x\",further=\"x\"} 1\n# TYPE stile_d counter\nstile_d 1\n")
	release.addDocument(t, "/status", `{"peers": [{"id": 1, "fed": true}], "token": 1}`)
	now.addDocument(t, "/status", `{"peers": [{"id": 1}], "token": "1"}`)
	var got []string
	for _, b := range now.breaks(release) {
		got = append(got, b.Name)
	}
	slices.Sort(got)
	want := []string{".fed", ".token", "stile_a", "stile_b{how}", `stile_b{kind="y"}`, "stile_c", "stile_d"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if checkBreaks(t, now.breaks(release)) == nil {
		t.Error("breaks without a step are accepted")
	}
}

// built returns the path of a program of this commit.
func built(t *testing.T, program string) string {
	t.Helper()
	if program == "stiled" {
		return stiled
	}
	module := "tools"
	if program == "stile-conformance" {
		module = "conformance"
	}
	path := filepath.Join(t.TempDir(), program)
	ok(t, rig.BuildProgram(path, module+"/cmd/"+program))
	return path
}

// output runs a program without STILE_ variables, and returns its exit status and all that it printed.
func output(t *testing.T, program string, args ...string) (int, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "STILE_") })
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

var (
	helpFlag     = regexp.MustCompile(`(?m)^ {2,6}(-[\w-]+)(?:, (--[\w-]+))?`)
	helpVariable = regexp.MustCompile(`\bSTILE_[A-Z_]+\b`)
	helpCommand  = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)\b`)
)

// addHelp adds the commands, flags and variables that a program's help lists.
func (all names) addHelp(t *testing.T, program string, command ...string) {
	t.Helper()
	_, help := output(t, program, append(command, "--help")...)
	base := filepath.Base(program)
	at := strings.Join(append([]string{base}, command...), " ")
	all[at] = offer{inStep: at}
	for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
		for _, flag := range slices.DeleteFunc(m[1:], func(flag string) bool { return flag == "" }) {
			// Each command lists the flags of the whole program too.
			all[at+" "+flag] = offer{inStep: cmp.Or(all[base+" "+flag].inStep, at+" "+flag), partOf: at}
		}
	}
	for _, variable := range helpVariable.FindAllString(help, -1) {
		all[at+" $"+variable] = offer{inStep: variable, partOf: at}
	}
	if _, commands, found := strings.Cut(help, "\nCommands:\n"); found && command == nil {
		for _, m := range helpCommand.FindAllStringSubmatch(commands, -1) {
			all.addHelp(t, program, m[1])
		}
	}
}

func TestUpgradeKeepsFlagsAndVariables(t *testing.T) {
	t.Parallel()
	release, now := names{}, names{}
	for _, program := range []string{"stiled", "stile", "stile-conformance", "stilevet"} {
		release.addHelp(t, released(t, program))
		now.addHelp(t, built(t, program))
	}
	for _, name := range []string{"stiled --peers", "stiled $STILE_PEERS", "stile lock -w", "stile lock --wait", "stile key-of --help", "stile-conformance client --testee", "stilevet -lostlock"} {
		if !release.has(name) {
			t.Fatalf("the help is not understood: it seems to lack %q", name)
		}
	}
	ok(t, checkBreaks(t, now.breaks(release)))
}

// addJSON adds the path and the type of each value.
func (all names) addJSON(path string, value any) {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for field, v := range value {
			all.addJSON(path+"."+field, v)
		}
	case []any:
		for _, v := range value {
			all.addJSON(path+"[]", v)
		}
	default:
		field := strings.TrimRight(path[max(0, strings.LastIndexByte(path, '.')):], "[]")
		all[fmt.Sprintf("%s: %T", path, value)] = offer{inStep: field}
	}
}

func (all names) addDocument(t *testing.T, from, text string) {
	t.Helper()
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%s: %v in %q", from, err, text)
	}
	all.addJSON(from+" ", value)
}

// variable matches the values of labels that differ between two runs.
var variable = regexp.MustCompile(`\b(version|commit|go)="[^"]*"`)

// addMetrics adds each metric with its type, and its series, labels and values of labels.
func (all names) addMetrics(text string) {
	var metric, declaration string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "# TYPE stile_") {
			metric, declaration = strings.Fields(line)[2], strings.TrimSpace(line)
			all[declaration] = offer{inStep: metric}
		} else if strings.HasPrefix(line, "stile_") {
			series := strings.TrimSpace(variable.ReplaceAllString(line[:strings.LastIndexByte(line, ' ')], "$1"))
			// A series may get further labels.
			name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
			all[name] = offer{inStep: name, partOf: declaration}
			for pair := range strings.FieldsFuncSeq(labels, func(r rune) bool { return r == ',' }) {
				label, _, _ := strings.Cut(pair, "=")
				withLabel, withValue := name+"{"+label+"}", name+"{"+pair+"}"
				all[withValue] = offer{inStep: withValue, partOf: withLabel}
				all[withLabel] = offer{inStep: withLabel, partOf: name}
			}
		}
	}
}

// scene is a cluster in which most fields have a value, with the command line of the same commit.
type scene struct {
	*cluster
	stile, secret string
	clientSecret  string
	token         uint64 // of the key "door"
	web           *web
}

func newScene(t *testing.T, node, stile, mode string) scene {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte(adminSecret), 0o600))
	accounts := accountsFile(t, "billing: {secret-file: billing, keys: billing/, max-held: 1, max-waiting: 9, max-connections: 9, max-lease: 1h, max-hold: 1h}", "billing", "node")
	c := newCluster(t, 2, false, "--replication="+mode, "--admin-secret-file="+secret, "--failure-timeout=5s",
		"--accounts-file="+accounts, "--secret-file="+filepath.Join(filepath.Dir(accounts), "node"))
	for _, n := range c.Nodes() {
		n.Binary = node
	}
	w := c.startWeb(nil)
	w.secret = "node-secret"
	until(t, "the cluster has soft breaks", func() bool { return min(c.versions(1).Version, c.versions(2).Version) >= releasedVersion })
	until(t, "all is well", func() bool { return c.status(2).Ready && len(c.status(1).Problems)+len(c.status(2).Problems) == 0 })
	conn := c.dial(1)
	ask(t, conn, "H 1 a-name node-secret")
	_, soft, _ := rig.Granted(ask(t, conn, "A breaking 0 600"))
	_, token, _ := rig.Granted(ask(t, conn, "A door 0 600 holder =a-value"))
	for _, line := range []string{"A room 0 600 a /2", "A room 0 600 b /2", "A latin\xe9 0 600", "A room 600 600 c /2\nP 1", "A door 600 600 d\nP 2"} {
		ask(t, conn, "%s", line)
	}
	_, record, _ := rig.Granted(ask(t, conn, "A record 0 600"))
	ask(t, conn, "F record %d 600 =done\xe9", record)
	conn = c.dial(1)
	ask(t, conn, "H 1 a-name billing-secret")
	_, ended, _ := rig.Granted(ask(t, conn, "A billing/ended 0 600 =a-value"))
	for _, line := range []string{fmt.Sprint("R billing/ended ", ended), "A billing/held 0 600", "A billing/over-quota 0 600", "A forbidden 0 600"} {
		ask(t, conn, "%s", line)
	}
	s := scene{c, stile, secret, filepath.Join(filepath.Dir(accounts), "node"), token, w}
	status, out := s.run("break", "breaking", "--soft", "--yes", "--token", fmt.Sprint(soft))
	if status != 0 {
		t.Fatalf("the soft break: status %d\n%s", status, out)
	}
	return s
}

func (s scene) run(args ...string) (int, string) {
	s.t.Helper()
	return output(s.t, s.stile, append([]string{"--addrs", s.Addrs(), "--admin", s.Node(1).Admin + "," + s.Node(2).Admin, "--admin-secret-file", s.secret, "--secret-file", s.clientSecret}, args...)...)
}

// names returns the routes with their statuses, the JSON fields and the metrics.
func (s scene) names() names {
	t, all := s.t, names{}
	for _, n := range s.Nodes() {
		for _, route := range []string{
			"/", "/healthz", "/readyz", "/active", "/metrics", "/status", "/overview", "/break",
			"/keys", "/keys?limit=1", "/keys?prefix=ro", "/keys?key=door", "/keys?order=busiest", "/keys?order=longest",
			"/history", "/history?prefix=billing/", "/history?key=billing/ended", "/history?limit=1", "/handoff",
			"/accounts", "/accounts?account=billing", "/accounts?account=nobody", "/old-secrets", "/old-secrets?account=billing",
			"/old-secrets/close", "/soft-break", "/debug/pprof/",
		} {
			from := fmt.Sprintf("node %d: GET %s", n.ID, route)
			status, body := get(t, n, route)
			all[fmt.Sprint(from, " is ", status)] = offer{inStep: "GET " + route}
			switch {
			case route == "/metrics":
				all.addMetrics(string(body))
			case status == http.StatusOK && strings.HasPrefix(string(body), "{"):
				all.addDocument(t, from, string(body))
			}
		}
	}
	command := func(args ...string) (result struct{ Token json.Number }) {
		_, out := s.run(append(args, "--json")...)
		all.addDocument(t, "stile "+args[0], out)
		_ = json.Unmarshal([]byte(out), &result) // some print an array
		return result
	}
	command("status")
	command("keys")
	command("history")
	command("holder", "door")
	token := command("acquire", "script").Token.String()
	command("keep", "script", "--token", token, "--lease", "30s")
	command("release", "script", "--token", token)
	command("break", "script", "--yes", "--token", command("acquire", "script").Token.String())
	token = command("acquire", "script").Token.String()
	command("break", "script", "--soft", "--yes", "--token", token)
	command("release", "script", "--token", token)
	command("accounts")
	command("old-secrets")
	command("old-secrets", "billing", "--close")
	s.addLocksOverHTTP(all)
	return all
}

// httpRoute matches a path of the HTTP port without its key and its parameters.
var httpRoute = regexp.MustCompile(`^(/v1)?/\w+`)

// addLocksOverHTTP adds the statuses and the JSON fields of the HTTP port (SPEC.md 18).
func (s scene) addLocksOverHTTP(all names) {
	type grant struct{ Token string }
	send := func(what, method, path, idempotencyKey string) (result grant) {
		r, err := http.NewRequestWithContext(s.t.Context(), method, s.web.urls[0]+path, nil)
		ok(s.t, err)
		if idempotencyKey != "" {
			r.Header.Set("Idempotency-Key", idempotencyKey)
		}
		r.Header.Set("Authorization", "Bearer "+s.web.secret)
		resp, err := s.web.client.Do(r)
		ok(s.t, err)
		body, err := io.ReadAll(resp.Body)
		ok(s.t, errors.Join(err, resp.Body.Close()))
		from := fmt.Sprint(method, " of ", what, " is ", resp.StatusCode)
		all[from] = offer{inStep: method + " " + httpRoute.FindString(path)}
		if !strings.Contains(resp.Header.Get("Content-Type"), "json") {
			return result
		}
		all.addDocument(s.t, from, string(body))
		ok(s.t, json.Unmarshal(body, &result))
		return result
	}
	request := func(what, method, target string) grant { return send(what, method, "/v1/locks/"+target, "") }
	token := request("a free key", "POST", "web?wait=1&lease=60&share=2&value=v").Token
	request("a grant", "PUT", "web?lease=60&token="+token)
	request("a grant", "DELETE", "web?token="+token)
	request("an ended grant", "PUT", "web?lease=60&token="+token)
	request("an ended grant", "DELETE", "web?token="+token)
	request("a held key", "POST", "door")
	request("a held key", "GET", "door?after=0&wait=1")
	request("a record", "GET", "record")
	request("an unknown parameter", "GET", "door?unknown=1")

	// What callers behind a proxy need (SPEC.md 18.4).
	send("the probe", "GET", "/readyz", "")
	send("a key that is not UTF-8", "GET", "/v1/locks?key=latin%E9", "")
	id := rand.Text()
	send("a poll", "POST", "/v1/locks?key=door&wait=600&poll=1&name=a-name", id)
	send("an acquire", "DELETE", "/v1/acquires?key=door", id)
}

func TestUpgradeKeepsRoutesFieldsAndMetrics(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			old := newScene(t, released(t, "stiled"), released(t, "stile"), mode)
			old.names() // causes some, such as the fields of a broken lock
			release, again := old.names(), old.names()
			maps.DeleteFunc(release, func(name string, _ offer) bool { return !again.has(name) }) // of a passing state
			for _, name := range []string{
				"node 1: GET /keys .keys[].waiters[].share: float64", `stile_grants_total{kind="queued"}`, "stile break .key: string",
				"node 1: GET /history .grants[].account: string", `stile_account_refusals_total{code="over-quota"}`,
				"stile holder .value: string", "POST of a held key is 409 .holder.value: string",
				"node 1: GET /accounts .accounts[].max_hold_s: float64", "node 1: GET /keys .keys[].breaking: bool",
				"stile break .soft: bool", "POST of a poll is 202", "DELETE of an acquire is 200",
			} {
				if !release.has(name) {
					t.Fatalf("the answers are not understood: they seem to lack %q in %q", name, slices.Sorted(maps.Keys(release)))
				}
			}
			now, s := names{}, newScene(t, stiled, built(t, "stile"), mode)
			if _, err := rig.Until(rig.Patience, "each name is there or has a step", func() (bool, error) {
				maps.Copy(now, s.names())
				return checkBreaks(t, now.breaks(release)) == nil, nil
			}); err != nil {
				t.Error(checkBreaks(t, now.breaks(release)))
			}
		})
	}
}

var jsonTag = regexp.MustCompile(`json:"(\w+)`)

func isModule(path string) bool {
	_, err := os.Stat(filepath.Join(path, "go.mod"))
	return err == nil
}

// Some fields appear only during a fault or a handoff, so the sources are compared too.
func TestUpgradeKeepsRareFields(t *testing.T) {
	t.Parallel()
	tags := func(root string) names {
		all := names{}
		// The command stile passes on the server's documents, so a field of either module may serve both.
		for module, group := range map[string]string{"server": "node", "tools": "node", "conformance": "suite"} {
			ok(t, filepath.WalkDir(filepath.Join(root, module), func(path string, _ os.DirEntry, err error) error {
				if path != filepath.Join(root, module) && isModule(path) {
					return filepath.SkipDir // the modules inside these have only tests and packaging
				}
				if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
					return err
				}
				source, err := os.ReadFile(path)
				for _, m := range jsonTag.FindAllSubmatch(source, -1) {
					all[group+": "+string(m[1])] = offer{inStep: "." + string(m[1])}
				}
				return err
			}))
		}
		return all
	}
	release := tags(releasedFiles(t))
	if !release.has("node: handoff") {
		t.Fatalf("the sources are not understood: they seem to have only %d fields", len(release))
	}
	ok(t, checkBreaks(t, tags("../../..").breaks(release)))
}

func TestUpgradeKeepsExitStatuses(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{releases.Latest(), "HEAD"} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			paths := map[string]string{}
			for _, name := range []string{"stiled", "stile", "stile-conformance"} {
				if commit != "HEAD" {
					paths[name] = released(t, name)
				} else {
					paths[name] = built(t, name)
				}
			}
			s := newScene(t, paths["stiled"], paths["stile"], "async")
			closed := newCluster(t, 1, false).Node(1)
			var breaks []releases.Break
			for _, c := range []struct {
				want int
				line string
			}{
				{0, "stile status"},
				{7, "stile lock free -- sh -c exit${IFS}7"},
				{121, "stile lock door --no-wait -- true"},
				{121, "stile acquire door --wait 2s"},
				{122, "stile acquire door --retry-for 10ms --addrs " + closed.Listen},
				{123, "stile release door --token 1"},
				{123, "stile keep door --token 1 --lease 30s"},
				{124, "stile lock free --max-hold 100ms -- sleep 60"},
				{125, "stile lock free --no-such-flag"},
				{126, "stile lock free -- " + s.secret},
				{127, "stile lock free -- no-such-command"},
				{128 + 9, "stile lock free -- sh -c kill${IFS}-9${IFS}$$"},
				{0, "stile holder door"},
				{123, "stile holder nobody"},
				{122, "stile holder door --retry-for 10ms --addrs " + closed.Listen},
				{7, "stile once job --every 1h -- sh -c exit${IFS}7"},
				{0, "stile once job --every 1h -- true"},
				{0, "stile once job --every 1h -- false"},
				{9, "stile once job --every 1h --conflict-exit-code 9 -- true"},
				{127, "stile lead free -- no-such-command"},
				{0, "stile history"},
				{122, "stile history --admin " + closed.Admin},
				{0, "stile accounts"},
				{125, "stile accounts nobody"},
				{122, "stile accounts --admin " + closed.Admin},
				{0, "stile old-secrets"},
				{122, "stile old-secrets --admin " + closed.Admin},
				{0, "stile key-of text"},
				{123, "stile break door --soft --yes --token 1"},
				{0, fmt.Sprint("stile break door --soft --yes --token ", s.token)},
				{0, fmt.Sprint("stile break door --yes --token ", s.token)},
				{1, "stile status --admin " + s.Node(1).Admin + "," + closed.Admin},
				{0, "stiled --version"},
				{0, "stiled --check"},
				{2, "stiled --max-lease 1s --check"},
				{0, "stiled --check readyz --admin " + s.Node(1).Admin},
				{1, "stiled --check active --admin " + s.Node(2).Admin},
				{1, "stiled --admin off --listen " + s.Node(1).Listen},
				{1, "stiled --discard-log"},
				{2, "stiled --no-such-flag"},
				{2, "stiled --max-lease 1s"},
				{0, "stile-conformance list"},
				{2, "stile-conformance server --addr " + closed.Listen},
			} {
				words := strings.Fields(c.line)
				status, out := 0, ""
				if words[0] == "stile" && !strings.Contains(c.line, " --ad") {
					status, out = s.run(words[1:]...)
				} else {
					status, out = output(t, paths[words[0]], words[1:]...)
				}
				if status != c.want {
					name := fmt.Sprintf("%s %s: exit status %d", words[0], words[1], c.want)
					breaks = append(breaks, releases.Break{Name: name, Change: fmt.Sprintf("%s ends with %d: %s", c.line, status, out)})
				}
			}
			if commit != "HEAD" && len(breaks) > 0 {
				t.Fatalf("the release has other statuses: %q", breaks)
			}
			ok(t, checkBreaks(t, breaks))
		})
	}
}
