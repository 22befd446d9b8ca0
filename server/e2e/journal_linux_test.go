package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"
)

// systemd puts the device and inode of the journal's stream into JOURNAL_STREAM.
func TestPrioritiesInTheJournal(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	for _, tt := range []struct {
		name, flag string
		redirected bool
		want       string
	}{
		{"a failed start", "--log-format=text", false, `<3>time=\S+ level=ERROR msg="stiled failed"`},
		{"as JSON", "--log-format=json", false, `<3>\{.*"stiled failed"`},
		{"a wrong setting", "--log-format=xml", false, `<3>stiled: `},
		{"a passed check", "--check", false, `<6>\w`},
		{"output that goes elsewhere", "--log-format=text", true, `time=\S+ level=ERROR`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out, err := os.Create(filepath.Join(t.TempDir(), "journal"))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = out.Close() }()
			var stream syscall.Stat_t
			err = syscall.Stat(out.Name(), &stream)
			if err != nil {
				t.Fatal(err)
			}
			if tt.redirected {
				stream.Ino++
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, stiled, "--listen", taken.Addr().String(), "--admin", "127.0.0.1:0", "--state-dir", t.TempDir(), tt.flag)
			cmd.Stdout, cmd.Stderr, cmd.Env = out, out, []string{fmt.Sprintf("JOURNAL_STREAM=%d:%d", stream.Dev, stream.Ino)}
			ended := cmd.Run()
			got, err := os.ReadFile(out.Name())
			if err != nil || !regexp.MustCompile("(?m)^"+tt.want).Match(got) {
				t.Errorf("no line begins with %s (%v, %v):\n%s", tt.want, ended, err, got)
			}
		})
	}
}
