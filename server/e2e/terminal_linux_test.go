package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// openTerminal returns both ends of a new terminal: that of its window, and that
// of the programs in it.
func openTerminal(t *testing.T) (window, inside *os.File) {
	t.Helper()
	window, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { window.Close() })
	fd := int(window.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	inside, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { inside.Close() })
	return window, inside
}

// SIGHUP has a node reload. Only when it comes because the terminal was closed
// that the node runs in does the node stop.
func TestTerminal(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		shell string // runs the node, "$@"
		left  bool   // the shell ends before the terminal does
		stops bool   // when the terminal is closed
	}{
		"in the foreground": {shell: `"$@"; exit 0`, stops: true},
		"itself":            {shell: `exec "$@"`, stops: true},
		"under make":        {shell: `trap : HUP; "$@"; exit 0`, stops: true}, // which keeps SIGHUP to itself, and waits
		"nohup":             {shell: `trap '' HUP; "$@"; exit 0`},
		"in the background": {shell: `set -m; "$@" & read line`, left: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			window, inside := openTerminal(t)
			dir := t.TempDir()
			node := stiledCmd(stiled, dir, "--admin=off", "--secret-file="+secretFile(t, "open-sesame"))
			cmd := exec.Command("sh", append([]string{"-c", tc.shell, "sh"}, node.Args...)...)
			cmd.Stdin = inside
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Pdeathsig: syscall.SIGKILL}
			p := launch(t, cmd)
			p.waitFor(`"stiled serves"`)
			// Whoever forgot this node is told which process it is.
			said, _ := exec.Command(stiled, node.Args[1:]...).CombinedOutput()
			_, after, _ := strings.Cut(string(said), "in use by another process (pid ")
			var pid int
			if _, err := fmt.Sscanf(after, "%d", &pid); err != nil {
				t.Fatalf("%v: %s", err, said)
			}
			t.Cleanup(func() { syscall.Kill(pid, syscall.SIGKILL) })
			reloads := func() {
				t.Helper()
				times := func() int { return strings.Count(p.stderr(), "SIGHUP: reloaded") }
				before := times()
				if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
					t.Fatal(err)
				}
				for begin := time.Now(); times() == before; time.Sleep(time.Millisecond) {
					if time.Since(begin) > patience {
						t.Fatalf("it does not reload:\n%s", p.stderr())
					}
				}
			}
			reloads()
			if tc.left {
				if _, err := window.WriteString("\n"); err != nil { // for read
					t.Fatal(err)
				}
			}
			inside.Close()
			window.Close()
			if tc.stops {
				p.waitFor("stiled has stopped")
				p.status(patience)
				return
			}
			if tc.left {
				p.waitFor("continues in the background")
			}
			reloads()
			if log := p.stderr(); strings.Contains(log, "stiled is stopping") {
				t.Errorf("it stops:\n%s", log)
			}
		})
	}
}
