//go:build linux

package main

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/stile-lock/stile/conformance/need"
)

// shell is an interactive bash in a terminal.
type shell struct {
	t    *testing.T
	tty  *os.File
	cmd  *exec.Cmd
	mu   sync.Mutex
	text strings.Builder
	read int // of text, by expect
}

func startShell(t *testing.T, env []string) *shell {
	t.Helper()
	bash := need.InPath(t, "bash")
	s := &shell{t: t, cmd: exec.Command(bash, "--norc", "--noprofile", "-i")}
	s.cmd.Env = append(append(cleanEnv(), env...), "PS1=ready> ", "TERM=xterm", "STILE="+stile, "HISTFILE=")
	var err error
	if s.tty, err = pty.StartWithSize(s.cmd, &pty.Winsize{Rows: 30, Cols: 150}); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		b := make([]byte, 4096)
		for {
			n, err := s.tty.Read(b)
			s.mu.Lock()
			s.text.Write(b[:n])
			s.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() {
		// The hang-up ends what runs in the terminal.
		s.cmd.Process.Kill()
		s.cmd.Wait()
		s.tty.Close()
		select {
		case <-done:
		case <-time.After(time.Second): // a process that is left has it open
		}
	})
	s.expect("ready> ")
	return s
}

func (s *shell) send(text string) {
	s.t.Helper()
	if _, err := s.tty.WriteString(text); err != nil {
		s.t.Fatal(err)
	}
}

// all is what was on the terminal so far.
func (s *shell) all() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// expect waits for a text, behind the one that it found last.
func (s *shell) expect(text string) {
	s.t.Helper()
	end := time.Now().Add(15 * time.Second)
	for {
		all := s.all()
		if i := strings.Index(all[s.read:], text); i >= 0 {
			s.read += i + len(text)
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("no %q on the terminal:\n%s", text, all)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// expectOnScreen waits for a text of a program that draws only what has changed. It
// makes the program draw everything again and again, so wide that no line is folded.
func (s *shell) expectOnScreen(text string) {
	s.t.Helper()
	end := time.Now().Add(15 * time.Second)
	for round := uint16(0); !strings.Contains(s.all()[s.read:], text); round++ {
		if time.Now().After(end) {
			s.t.Fatalf("no %q on the screen:\n%s", text, s.all())
		}
		if err := pty.Setsize(s.tty, &pty.Winsize{Rows: 30, Cols: 300 + round%2}); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Ctrl+C ends the wait for a lock, and a script does not take that for a failure after which it goes on.
func TestControlCWhileWaiting(t *testing.T) {
	n := startNode(t)
	s := startShell(t, n.env())
	run(t, n.env(), "acquire", "k", "--lease", "1m").want(t, 0)
	for _, line := range []string{
		"$STILE lock k -- echo never",
		`bash -c 'for i in 1 2 3; do $STILE lock k -- echo never; echo went "on"; done'`,
	} {
		s.send(line + "\n")
		within(t, 10*time.Second, "it waits", func() bool { _, w, _ := n.count(t); return w == 1 })
		s.send("\x03")
		s.expect("ready> ")
		s.send("echo status $?\n")
		s.expect("status 130")
		s.expect("ready> ")
		if strings.Contains(s.all(), "went on") {
			t.Fatalf("the script went on:\n%s", s.all())
		}
		within(t, 5*time.Second, "nobody waits", func() bool { _, w, _ := n.count(t); return w == 0 })
	}
}

// Breaking asks, and only a yes does it.
func TestBreakAsks(t *testing.T) {
	secret := secretFile(t, "operators")
	n := startNode(t, "--admin-secret-file", secret)
	s := startShell(t, append(n.env(), "STILE_ADMIN_SECRET_FILE="+secret))
	token := strings.TrimSpace(run(t, n.env(), "acquire", "k", "--lease", "1m").stdout)
	for _, answer := range []string{"", "no", "nyet"} {
		s.send("$STILE break k --token " + token + "\n")
		s.expect("[y/N]")
		s.send(answer + "\n")
		s.expect("nothing was done")
		s.expect("ready> ")
	}
	if held, _, _ := n.count(t); held != 1 {
		t.Fatalf("%d held", held)
	}
	s.send("$STILE break k --token " + token + "\n")
	s.expect("The holder is not stopped and may work on for a while. [y/N]")
	s.send("y\n")
	s.expect("k is broken")
	s.expect("ready> ")

	run(t, n.env(), "once", "job", "--every", "1h", "--", "true").want(t, 0)
	token = strings.Fields(run(t, n.env(), "holder", "job").stdout)[0]
	s.send("$STILE break job --token " + token + "\n")
	s.expect("is the record of a finished `once`")
	s.send("y\n")
	s.expect("job is broken")
}

// Colour is for a terminal whose user wants it.
func TestColour(t *testing.T) {
	n := startNode(t)
	for _, test := range []struct {
		before string
		colour bool
	}{{"", true}, {"NO_COLOR=1 ", false}, {"TERM=dumb ", false}} {
		s := startShell(t, n.env())
		s.send(test.before + "$STILE status; echo do''ne\n")
		s.expect("done")
		s.mu.Lock()
		text := s.text.String()
		s.mu.Unlock()
		_, table, _ := strings.Cut(text, "ADMIN")
		table, _, _ = strings.Cut(table, "done")
		if strings.Contains(table, "\x1b[") != test.colour || !strings.Contains(table, n.addr) {
			t.Errorf("with %q: %q", test.before, text)
		}
	}
}

// The live view in a terminal, while a lock comes and goes and the node dies.
func TestTop(t *testing.T) {
	n := startNode(t)
	for _, before := range []string{"", "NO_COLOR=1 "} {
		s := startShell(t, n.env())
		s.send(before + "$STILE top --every 100ms; echo status $?\n")
		s.expect("No key is held")
		p := begin(t, n.env(), "lock", "the/key", "--name", "somebody", "-c", "echo $STILE_TOKEN; exec sleep 100")
		s.expect("the/key")
		within(t, 5*time.Second, "it runs", func() bool { return strings.HasSuffix(p.stdout(), "\n") })
		s.expect("somebody")
		s.expect(strings.TrimSpace(p.stdout()))
		signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
		s.expect("No key is held")
		if before != "" {
			n.kill()
			s.expect("unreachable")
		}
		s.send("q")
		s.expect("status 0")
		s.send("stty -a\n") // as it was
		s.expect(" icanon")
		s.mu.Lock()
		text := s.text.String()
		s.mu.Unlock()
		if coloured := strings.Contains(text, "\x1b[32m") || strings.Contains(text, ";32m"); coloured != (before == "") {
			t.Errorf("with %q, colour: %v", before, coloured)
		}
	}
}

// The live view keeps updating while the active node is paused, and shows what the
// others report.
func TestTopSilentActive(t *testing.T) {
	c := startCluster(t)
	run(t, c.env(), "acquire", "the/key", "--lease", "1m").want(t, 0)
	s := startShell(t, append(c.env(), "NO_COLOR=1"))
	s.send("$STILE top --every 100ms; echo status $?\n")
	s.expect("the/key")
	c.nodes[0].stop(t)
	s.expectOnScreen("no answer within 1s, was active")
	s.expectOnScreen("(reported by " + c.nodes[1].addr + " and " + c.nodes[2].addr + ")") // another one has taken over
	signalTo(t, c.nodes[0].cmd.Process.Pid, syscall.SIGCONT)
	s.send("q")
	s.expect("status 0")
	if strings.Contains(s.all(), "not asked") {
		t.Errorf("%q", s.all())
	}
}

func stopped(pid int) bool {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	after := string(b[strings.LastIndexByte(string(b), ')')+1:])
	return strings.HasPrefix(after, " T")
}

// On a terminal, a long wait prints a hint.
func TestHintWhileWaiting(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	run(t, n.env(), "acquire", "k", "--lease", "1m").want(t, 0)
	s := startShell(t, n.env())
	s.send("$STILE lock k true\n")
	s.expect("still waiting for \"k\"")
	s.send("\x03")
	s.expect("ready> ")
}
