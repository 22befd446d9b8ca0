package manual

import (
	"encoding/base64"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/protocol/testca"
)

// The exit statuses of the stand-in and of stile.
const (
	workFailed = 3
	busy       = 121
	noNode     = 122
	notHeld    = 123
)

// recipe returns the only block of the page that has the phrase.
func recipe(t *testing.T, page, phrase string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	ok(t, err)
	var blocks []string
	for _, block := range fencedBlock.FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, block[2])
	}
	return only(t, blocks, phrase)
}

// example returns the only paragraph of a command's help that has the phrase.
func example(t *testing.T, programs, command, phrase string) string {
	t.Helper()
	help, err := exec.CommandContext(t.Context(), filepath.Join(programs, "stile"), command, "--help").Output()
	ok(t, err)
	return only(t, strings.Split(string(help), "\n\n"), phrase)
}

func line(t *testing.T, block, phrase string) string {
	t.Helper()
	return only(t, strings.Split(block, "\n"), phrase)
}

func only(t *testing.T, texts []string, phrase string) string {
	t.Helper()
	texts = slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, phrase) })
	if len(texts) != 1 {
		t.Fatalf("want one text with %q, got %q", phrase, texts)
	}
	return texts[0]
}

// cronCommand returns a line of a crontab without its five fields of time.
func cronCommand(entry string) string {
	return regexp.MustCompile(`^\s*(\S+ +){5}`).ReplaceAllString(entry, "")
}

// A script takes the key, and runs the programs of its work one after the other.
type script struct{ text, key, work string }

func (s script) runsOnce() bool { return strings.Contains(s.text, "stile once") }

func TestRecipes(t *testing.T) {
	programs := buildPrograms(t)
	ok(t, os.WriteFile(filepath.Join(programs, "stand-in"), []byte(standIn), 0o700))
	for name, test := range map[string]func(*testing.T, string){
		"scripts": testScripts, "calls": testCalls, "longer script": testLongerScript,
		"crontab": testCrontab, "daemon": testDaemon, "TLS": testTLS, "own CA": testOwnCA,
		"signals": testSignals, "migration": testMigration,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, programs)
		})
	}
}

// saved returns a script that saves the text as the file script, and then becomes the command.
func saved(text, command string) string {
	return "exec sh -c 'cat >script && exec " + command + "' <<'END'\n" + text + "\nEND\n"
}

// scripts returns the complete scripts of the manual and of the help texts, by their names.
func scripts(t *testing.T, programs string) map[string]script {
	t.Helper()
	steps := recipe(t, "docs/command-line.md", "stile acquire")
	crontab := recipe(t, "docs/cron-jobs.md", "0 4 * * *")
	cronJob := strings.NewReplacer("command: [", "", ",", "", "]", "").Replace(recipe(t, "docs/cron-jobs.md", "command: ["))
	phones := recipe(t, "docs/semaphores.md", "# with-phone.sh")
	return map[string]script{
		"steps":           {steps, "backup", "dump upload"},
		"steps with -e":   {"set -e\n" + steps, "backup", "dump upload"},
		"help of acquire": {example(t, programs, "acquire", "token=$("), "backup", "tar"},
		"help of lock":    {line(t, example(t, programs, "lock", " -c '"), " -c '"), "backup", "tar scp"},
		"help of once":    {cronCommand(example(t, programs, "once", "0 4 * * *")), "backup", "dump upload"},
		"crontab":         {cronCommand(line(t, crontab, "0 4 * * *")), "backup", "dump upload"},
		"CronJob":         {cronJob, "nightly", "nightly"},
		"phones":          {saved(phones, "sh script ./job"), "phones", "job"},
	}
}

func testScripts(t *testing.T, programs string) {
	for name, s := range scripts(t, programs) {
		t.Run(name, func(t *testing.T) {
			work := strings.Fields(s.work)
			m := newMachine(t, programs, s.key, work)
			m.want(t, s.text, noNode, nil, "STILE_ADDRS=127.0.0.1:1", "STILE_RETRY_FOR=50ms")
			for i, program := range work {
				m.want(t, s.text, workFailed, work[:i+1], "FAILS="+program)
				m.want(t, `stile holder "$KEY"`, notHeld, nil)
			}
			m.want(t, s.text, notHeld, work, "LOSES="+work[len(work)-1])
			wantWorkAfterTheHolder(t, m, s)
			if s.runsOnce() {
				wantNoSecondRun(t, m, s)
			} else {
				m.want(t, `stile holder "$KEY"`, notHeld, nil)
			}
		})
	}
}

// wantWorkAfterTheHolder runs the script while its key is busy, and again if it has given up.
func wantWorkAfterTheHolder(t *testing.T, m *machine, s script) {
	t.Helper()
	token := m.run(t, `stile acquire "$KEY" --lease 1h`).output
	ended := make(chan outcome, 1)
	go func() { ended <- m.run(t, s.text) }()
	_, err := rig.Until(repeatLimit, "the script waits or ends", func() (bool, error) {
		return len(ended) == 1 || strings.Contains(m.run(t, `stile holder -v "$KEY"`).output, "1 waiting"), nil
	})
	if err != nil {
		t.Error(err)
	}
	early := m.takeRuns(t)
	m.run(t, `stile release "$KEY" --token `+token)
	got := <-ended
	late := m.takeRuns(t)
	gaveUp := got.status == busy || (got.status == 0 && s.runsOnce())
	if late == "" && gaveUp {
		got = m.run(t, s.text)
		late = m.takeRuns(t)
	}
	if early != "" || late != s.work || got.status != 0 {
		t.Errorf("it ran [%s] beside the holder and [%s] afterwards, and exited with %d:\n%s", early, late, got.status, got.output)
	}
}

func wantNoSecondRun(t *testing.T, m *machine, s script) {
	t.Helper()
	for range 2 { // the day may end before the first of these runs
		got := m.run(t, s.text)
		if m.takeRuns(t) == "" && got.status == 0 {
			return
		}
	}
	t.Error("a job that has succeeded is not skipped")
}

// Each of these lines only shows a call.
func testCalls(t *testing.T, programs string) {
	for _, s := range []script{
		{recipe(t, "docs/command-line.md", "--no-wait"), "backup", "tar"},
		{recipe(t, "docs/command-line.md", "--leftover"), "build", "start-workers"},
		{recipe(t, "docs/patterns.md", "./cleanup"), "cleanup", "cleanup"},
		{recipe(t, "docs/patterns.md", "--also"), "accounts/2", "transfer"},
	} {
		m := newMachine(t, programs, s.key, []string{s.work})
		for call := range strings.Lines(s.text) {
			m.want(t, call, 0, []string{s.work})
		}
	}
	m := newMachine(t, programs, "backup", nil)
	call, shown, _ := strings.Cut(recipe(t, "docs/command-line.md", "printenv"), "\n")
	printed := m.run(t, strings.TrimPrefix(call, "$ ")).output
	ok(t, new(comparer).compare(shown, printed))
}

// A reader's script may go on after the recipe.
func testLongerScript(t *testing.T, programs string) {
	const next = "\necho next >>ran"
	m := newMachine(t, programs, "backup", []string{"dump", "upload", "tar"})
	steps := recipe(t, "docs/command-line.md", "stile acquire") + next
	m.want(t, steps, 0, []string{"dump", "upload", "next"})
	m.want(t, steps, notHeld, []string{"dump"}, "LOSES=dump")
	help := example(t, programs, "acquire", "token=$(") + next
	m.want(t, help, 0, []string{"tar", "next"})
	m.want(t, help, notHeld, []string{"tar"}, "LOSES=tar")
}

func testDaemon(t *testing.T, programs string) {
	m := newMachine(t, programs, "deploy", []string{"install"})
	// The test reads the output to its end, and so waits for the server.
	m.run(t, `printf '#!/bin/sh\nwhile stile holder deploy; do sleep 0.01; done\necho server >>ran\n' >server && chmod +x server`)
	deploy := recipe(t, "docs/command-line.md", "setsid -f")
	m.want(t, deploy, workFailed, []string{"install"}, "FAILS=install")
	m.want(t, deploy, 0, []string{"install", "server"})
}

// The jobs get the crontab's variables and cron's PATH, and the machine has only what the page has told the reader to install.
func testCrontab(t *testing.T, programs string) {
	secret := filepath.Join(t.TempDir(), "clients")
	ok(t, os.WriteFile(secret, []byte("the-secret-of-the-clients"), 0o600))
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	m := newMachine(t, programs, "", []string{"nightly", "sync", "dump", "upload"}, "--secret-file", secret, "--tls-cert", cert, "--tls-key", key)
	page, err := os.ReadFile(filepath.Join(root, "docs/cron-jobs.md"))
	ok(t, err)
	install := regexp.MustCompile("`sudo (install .*)`").FindSubmatch(page)
	if install == nil {
		t.Fatal("the page doesn't say how the secret gets to the machine")
	}
	caPEM, err := os.ReadFile(ca.File)
	ok(t, err)
	caBlock, _ := pem.Decode(caPEM)
	url := "stiles://the-secret-of-the-clients@" + m.node.Addr + "?ca=" + base64.RawURLEncoding.EncodeToString(caBlock.Bytes)
	m.want(t, "mkdir prod && echo '"+url+"' >prod/clients.url && USER=$(id -u) && "+string(install[1]), 0, nil)

	crontab := recipe(t, "docs/cron-jobs.md", "0 4 * * *")
	variables := regexp.MustCompile(`(?m)^\w+=.*\n`).FindAllString(crontab, -1)
	cron := "set -a\nPATH=/usr/bin:/bin\n" + strings.Join(variables, "")
	for key, work := range map[string][]string{"nightly": {"nightly"}, "sync": {"sync"}, "backup": {"dump", "upload"}} {
		m.want(t, cron+cronCommand(line(t, crontab, "once "+key)), 0, work, "KEY="+key)
	}
	m.want(t, cron+cronCommand(recipe(t, "docs/cron-jobs.md", "stile check")), 0, nil)
}

func testTLS(t *testing.T, programs string) {
	dir, ca := t.TempDir(), testca.New(t, "ours")
	ca.IssueTo(dir+"/n1.pem", dir+"/n1.key", "n1", []string{"127.0.0.1"}, nil)
	ca.IssueTo(dir+"/backup.pem", dir+"/backup.key", "backup", nil, nil)
	ok(t, os.Symlink(ca.File, dir+"/ca.pem"))
	m := newMachine(t, programs, "backup", nil, "--tls-cert", dir+"/n1.pem", "--tls-key", dir+"/n1.key", "--tls-client-ca", dir+"/ca.pem")
	call := strings.ReplaceAll(recipe(t, "docs/security.md", "stile lock"), "lock1.example", m.node.Addr)
	m.want(t, "cp "+dir+"/* . && echo 'echo backup >>ran' >backup && chmod +x backup && "+call, 0, []string{"backup"})
}

// testOwnCA makes a URL with the manual's commands for a secret and for a CA.
func testOwnCA(t *testing.T, programs string) {
	need.Program(t, "openssl")
	page, err := os.ReadFile(filepath.Join(root, "docs/security.md"))
	ok(t, err)
	quoted := func(phrase string) string { return only(t, strings.Split(string(page), "`"), phrase) }
	dir, ca := t.TempDir(), testca.New(t, "ours")
	cert, key := ca.Issue("n1", []string{"127.0.0.1"}, nil)
	secret, err := exec.CommandContext(t.Context(), "sh", "-c", quoted("/dev/urandom")).Output()
	ok(t, err)
	ok(t, os.WriteFile(dir+"/clients", secret, 0o600))
	m := newMachine(t, programs, "backup", []string{"backup"}, "--tls-cert", cert, "--tls-key", key, "--secret-file", dir+"/clients")
	ok(t, os.Symlink(ca.File, m.dir+"/ca.pem"))
	url := "stiles://" + strings.TrimSpace(string(secret)) + "@" + m.node.Addr + "?ca=$(" + quoted("base64url") + ")"
	m.want(t, "export STILE_URL="+url+" && stile lock backup -- backup", 0, []string{"backup"})
}
