package config

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOff(t *testing.T) {
	for _, word := range []string{"off", "Off", "false", "no", "none"} {
		t.Run(word, func(t *testing.T) {
			clean(t)
			wantOff := func(args ...string) {
				t.Helper()
				c := parse(t, append(args, "--check")...)
				if c.AuditLog != "" || c.Admin != "" || len(c.Warnings) > 0 {
					t.Errorf("%q: audit log %q, admin %q, warnings %q", args, c.AuditLog, c.Admin, c.Warnings)
				}
			}
			wantOff("--audit-log", word, "--admin", word)
			wantOff("--config", file(t, "audit-log: "+word+"\nadmin: "+word+"\n"))
			wantOff("--config", file(t, "audit-log: audit.jsonl\naudit-prefixes: billing/\n"), "--audit-log", word, "--admin", word)
			t.Setenv("STILE_AUDIT_LOG", word)
			t.Setenv("STILE_ADMIN", word)
			wantOff()
		})
	}
}

func TestPathNamedLikeASwitch(t *testing.T) {
	clean(t)
	t.Chdir(t.TempDir())
	off, err := filepath.Abs("off")
	if err != nil {
		t.Fatal(err)
	}
	c := parse(t, "--audit-log=./off", "--state-dir=./off")
	if c.AuditLog != "./off" || c.StateDir != off || len(c.Warnings) > 0 {
		t.Errorf("audit log %q, state directory %q, warnings %q", c.AuditLog, c.StateDir, c.Warnings)
	}
	c = warns(t, `--state-dir takes a path, so "off" makes the node write to `+off+": give the path that you mean, or ./off", "--state-dir=off")
	if c.StateDir != off {
		t.Errorf("state directory %q, want %q", c.StateDir, off)
	}
	for _, word := range []string{"on", "true", "stdout"} {
		c = warns(t, "--audit-log takes a path", "--config", file(t, "audit-log: "+word+"\n"))
		if c.AuditLog != word {
			t.Errorf("audit log %q, want %q", c.AuditLog, word)
		}
	}
	err = os.WriteFile("off", []byte("open-sesame\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if !parse(t, "--secret-file=off").Secrets.Has([]byte("open-sesame")) {
		t.Error("the secret file named off was not read")
	}
}

func TestSettingsThatOffDoesNotTurnOff(t *testing.T) {
	clean(t)
	t.Chdir(t.TempDir())
	for _, name := range []string{
		"advertise", "http", "listen-forward", "peers", "http-trusted-proxies", "accounts-file", "secret-file",
		"admin-secret-file", "read-secret-file", "cluster-secret-file", "tls-cert", "tls-key", "tls-client-ca", "tls-ca",
	} {
		refused(t, []string{"--" + name, "off"}, `"off" does not turn --`+name+" off: leave the setting out")
		refused(t, []string{"--config", file(t, name+": false\n")}, `"false" does not turn --`+name+" off", "line 1")
	}
	refused(t, []string{"--tls-cert=off", "--tls-key=off"}, `"off" does not turn --tls-`)
	for _, empty := range []string{"", "~", "null", `""`} {
		refused(t, []string{"--config", file(t, "audit-log: "+empty+"\n")}, "has no value")
	}
	_, err := Parse([]string{"--listen=off"}, new(bytes.Buffer))
	if err == nil || strings.Contains(err.Error(), "leave the setting out") {
		t.Errorf("--listen=off: %v: a node without --listen still listens", err)
	}
}
