package manual

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/creack/pty"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

var pages = []string{
	"README.md",
	"docs/tutorial.md",
	"docs/leader-election.md",
	"docs/cron-jobs.md",
	"docs/semaphores.md",
	"docs/oauth-refresh.md",
}

// sequels has further steps for a page, which test what the page only says.
var sequels = map[string]string{
	"docs/semaphores.md":    "testdata/semaphores.md",
	"docs/oauth-refresh.md": "testdata/oauth-refresh.md",
}

const (
	root        = "../../.."
	repeatLimit = time.Minute
	pageLimit   = 5 * time.Minute

	// A stall of the machine can make the programs time out, which is no fault of the page.
	harmfulStall = 200 * time.Millisecond
	maxAttempts  = 3
)

var (
	onlyLooks    = regexp.MustCompile(`^(cat|stile (status|keys|history|holder))\b`)
	startsNode   = regexp.MustCompile(`(?s)^stiled .*&$`)
	clusterFlags = regexp.MustCompile(`--(peers|admin)[ =]`)
)

// buildPrograms returns a directory with stiled and stile.
func buildPrograms(t *testing.T) string {
	t.Helper()
	programs := t.TempDir()
	ok(t, rig.BuildProgram(filepath.Join(programs, "stiled"), "server/cmd/stiled"))
	ok(t, rig.BuildProgram(filepath.Join(programs, "stile"), "tools/cmd/stile"))
	return programs
}

func TestPages(t *testing.T) {
	programs := buildPrograms(t)
	for _, page := range pages {
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(filepath.Join(root, page))
			ok(t, err)
			if sequels[page] != "" {
				sequel, err := os.ReadFile(sequels[page])
				ok(t, err)
				text = append(text, sequel...)
			}
			steps, err := parse(string(text))
			ok(t, err)
			stalls := rig.WatchStalls()
			defer stalls.Stop()
			for attempt := 1; ; attempt++ {
				began := time.Now()
				err = runPage(t, programs, steps)
				stall := stalls.Worst(began, time.Now())
				if err == nil || stall < harmfulStall || attempt == maxAttempts {
					break
				}
				t.Logf("the machine stalled for %v, so the page runs again after: %v", stall, err)
			}
			ok(t, err)
		})
	}
}

func runPage(t *testing.T, programs string, steps []step) error {
	ctx, cancel := context.WithTimeout(t.Context(), pageLimit)
	defer cancel()
	sh := startShell(ctx, t, programs)
	for _, s := range steps {
		err := sh.check(t, s)
		startedSingleNode := startsNode.MatchString(s.command) && !clusterFlags.MatchString(s.command)
		if err == nil && startedSingleNode {
			err = sh.check(t, step{command: "stile status >/dev/null"})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A shell is the bash that runs one page.
type shell struct {
	comparer
	input  io.Writer
	output *bufio.Reader
}

func startShell(ctx context.Context, t *testing.T, programs string) *shell {
	terminal, tty, err := pty.Open()
	ok(t, err)
	t.Cleanup(func() { _ = terminal.Close() })
	ok(t, pty.Setsize(terminal, &pty.Winsize{Rows: 50, Cols: 200}))

	cmd := exec.CommandContext(ctx, "bash")
	cmd.Dir = t.TempDir()
	cmd.Env = environment(t, programs)
	cmd.Stdout, cmd.Stderr = tty, tty
	// When the first process of a PID namespace ends, the kernel kills all others.
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Setsid:      true,
	}
	input, err := cmd.StdinPipe()
	ok(t, err)
	err = cmd.Start()
	ok(t, tty.Close())
	if err != nil {
		cannotRun(t, err.Error())
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of ctx has killed it

	sh := &shell{input: input, output: bufio.NewReader(terminal)}
	// stile looks for its job in /proc. On a tmpfs, a busy disk can't delay a node.
	printed, succeeded := sh.run(t, `ip link set lo up && mount -n -t proc proc /proc && mount -n -t tmpfs tmpfs "$PWD" && cd "$PWD"`)
	if !succeeded {
		cannotRun(t, printed)
	}
	return sh
}

func environment(t *testing.T, programs string) []string {
	client, err := filepath.Abs(filepath.Join(root, "client/python/src"))
	ok(t, err)
	return append(rig.Environ(),
		// Other users than root may lack ip in their PATH.
		"PATH="+programs+":"+os.Getenv("PATH")+":/usr/sbin:/sbin",
		"PYTHONPATH="+client,
		"PYTHONDONTWRITEBYTECODE=1",
		"PYTHONUNBUFFERED=",  // or the lines of two processes could mix
		"STILE_RETRY_FOR=1m", // on a busy machine, a client's first connection can time out
		"LC_ALL=C",
		"SHELL=/bin/sh",
		fmt.Sprintf("TZ=Etc/GMT%+d", time.Now().UTC().Hour()-12), // Etc/GMT+1 is an hour behind UTC
	)
}

func cannotRun(t *testing.T, reason string) {
	need.SkipOrFail(t, fmt.Sprintf("the examples can't run here: %s\nThey need user namespaces, bash, mount and ip: see docs/internals/testing.md.", reason))
}

// check runs a step, and returns an error unless the output is what the page shows.
func (sh *shell) check(t *testing.T, s step) error {
	deadline := time.Now().Add(repeatLimit)
	for {
		printed, succeeded := sh.run(t, s.command)
		err := sh.compare(s.shown, printed)
		if s.shown == "" && !succeeded {
			err = errors.New("the command failed")
		}
		if err == nil {
			t.Logf("\n$ %s\n%s", s.command, printed)
			return nil
		}
		if !onlyLooks.MatchString(s.command) || time.Now().After(deadline) {
			logs, _ := sh.run(t, "tail -v -n 20 *.log")
			return fmt.Errorf("%w\n$ %s\n%s\nThe page shows:\n%s\n%s", err, s.command, printed, s.shown, logs)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (sh *shell) run(t *testing.T, command string) (printed string, succeeded bool) {
	redirections := "</dev/null"
	if strings.HasSuffix(command, "&") {
		redirections += " &>/dev/null"
	}
	// The exit status follows the output, between two NUL bytes.
	_, err := fmt.Fprintf(sh.input, "{ %s\n} %s; printf '\\0%%d\\0' $?\n", command, redirections)
	ok(t, err)
	read := func() string {
		text, err := sh.output.ReadString(0)
		if err != nil {
			t.Fatalf("the shell has exited, or the page took more than %v: %v\n$ %s\n%s", pageLimit, err, command, text)
		}
		return strings.TrimSuffix(text, "\x00")
	}
	printed = ansi.Strip(strings.ReplaceAll(read(), "\r\n", "\n"))
	return printed, read() == "0"
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
