package crash

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var kept []byte

// TestMain crashes in the way that CRASH names, with core dumps allowed as far as the system lets it.
func TestMain(m *testing.M) {
	how := os.Getenv("CRASH")
	if how == "" {
		os.Exit(m.Run())
	}
	var core unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_CORE, &core)
	core.Cur = core.Max
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &core)
	Abort()
	switch how {
	case "limits":
		var now unix.Rlimit
		_ = unix.Getrlimit(unix.RLIMIT_CORE, &now)
		filter, _ := os.ReadFile("/proc/self/coredump_filter")
		fmt.Printf("zero=%t same=%t filter=%s", now.Cur == 0, now == core, filter)
		return
	case "panic":
		go panic("on purpose")
	case "memory":
		_ = unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: 1 << 30, Max: 1 << 30})
		_ = unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: 1 << 30, Max: 1 << 30})
		kept = make([]byte, 1<<31-1)
	case "watchdog":
		_ = unix.Kill(os.Getpid(), unix.SIGABRT)
	}
	time.Sleep(time.Minute)
}

func child(t *testing.T, env ...string) (string, syscall.WaitStatus) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, self)
	cmd.Dir, cmd.Env = t.TempDir(), env
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(cmd.Dir); err != nil || len(left) > 0 {
		t.Errorf("%q left %v behind: %v", env, left, err)
	}
	return string(out), cmd.ProcessState.Sys().(syscall.WaitStatus)
}

func TestCrashEndsBySIGABRT(t *testing.T) {
	for how, says := range map[string]string{"panic": "panic: on purpose", "memory": "fatal error:", "watchdog": "SIGABRT"} {
		out, status := child(t, "CRASH="+how)
		if status.Signal() != syscall.SIGABRT || !strings.Contains(out, says) {
			t.Errorf("%s: status %#x, want SIGABRT and %q in:\n%s", how, status, says, out)
		}
	}
}

func TestCoreDumpOnlyOnRequest(t *testing.T) {
	if out, _ := child(t, "CRASH=limits"); !strings.Contains(out, "zero=true") || !strings.Contains(out, "filter=00000000") {
		t.Errorf("by default: %s", out)
	}
	filter, err := os.ReadFile("/proc/self/coredump_filter")
	if err != nil {
		t.Fatal(err)
	}
	if out, _ := child(t, "CRASH=limits", "GOTRACEBACK=crash"); !strings.Contains(out, "same=true filter="+string(filter)) {
		t.Errorf("with GOTRACEBACK=crash: %s", out)
	}
}
