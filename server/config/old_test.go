package config

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// oldSetting is a setting as a flag, a variable or a line of the file.
type oldSetting struct{ how, name, value string }

func parseOld(t *testing.T, all ...oldSetting) (*Config, error) {
	t.Helper()
	args := []string{"--peers=127.0.0.1:5625,127.0.0.1:5635", "--replication=sync"}
	file := "# settings\n"
	for _, s := range all {
		switch s.how {
		case "flag":
			args = append(args, "--"+s.name+"="+s.value)
		case "two arguments":
			args = append(args, "--"+s.name, s.value)
		case "variable":
			t.Setenv("STILE_"+strings.ToUpper(strings.ReplaceAll(s.name, "-", "_")), s.value)
		case "file":
			file += s.name + ": " + s.value + "\n"
		case "quoted in the file":
			file += s.name + `: "` + s.value + "\"\n"
		}
	}
	name := filepath.Join(t.TempDir(), "stiled.yaml")
	if err := os.WriteFile(name, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	return Parse(append(args, "--config", name), io.Discard)
}

var everyWay = []string{"flag", "two arguments", "variable", "file", "quoted in the file"}

func TestOldSettings(t *testing.T) {
	for _, s := range []struct {
		name, value, successor string
		works                  func(*Config) bool
	}{
		{"boot-grace", "30s", "--startup-timeout", func(c *Config) bool { return c.StartupTimeout == 30*time.Second }},
		{"boot-grace", "0s", "--startup-timeout", func(c *Config) bool { return c.StartupTimeout == 0 }},
		{"takeback", "manual", "--failback-delay", func(c *Config) bool { return c.FailbackDelay == FailbackManual }},
		{"takeback", "5m", "--failback-delay", func(c *Config) bool { return c.FailbackDelay == 5*time.Minute }},
		{"sync-timeout", "50ms", "--failure-timeout", func(c *Config) bool {
			return c.LagTimeout() == 50*time.Millisecond && c.FailureTimeout == time.Second
		}},
		{"min-in-sync", "0", "--replication quorum", func(c *Config) bool { return c.LagTimeout() == time.Second }},
		{"admin", "", "--admin=off", func(c *Config) bool { return c.Admin == "" }},
	} {
		for _, how := range everyWay {
			t.Run(s.name+"/"+how, func(t *testing.T) {
				c, err := parseOld(t, oldSetting{how, s.name, s.value})
				if err != nil {
					t.Fatal(err)
				}
				if !s.works(c) {
					t.Errorf("%q has no effect: %+v", s.value, c)
				}
				if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], s.name) || !strings.Contains(c.Warnings[0], s.successor) {
					t.Errorf("warnings %q, want one that names %s", c.Warnings, s.successor)
				}
			})
		}
	}
}

func TestOldSettingsThatAreWrong(t *testing.T) {
	for _, s := range []struct{ name, value, want string }{
		{"min-in-sync", "1", "--replication quorum"},
		{"sync-timeout", "3s", "10ms to 2s"},
		{"sync-timeout", "0s", "10ms to 2s"},
		{"boot-grace", "2m", "--startup-timeout is from"},
		{"takeback", "never", "auto, manual or a duration"},
		{"boot-grace", "", "no value"},
		{"secret-file", "", "no value"},
	} {
		for _, how := range everyWay {
			t.Run(s.name+"/"+how, func(t *testing.T) {
				_, err := parseOld(t, oldSetting{how, s.name, s.value})
				if err == nil || !strings.Contains(err.Error(), s.want) || errors.As(err, new(Temporary)) {
					t.Errorf("%q: %v, want %q", s.value, err, s.want)
				}
			})
		}
	}
}

func TestOldAndNewNameTogether(t *testing.T) {
	order := []string{"file", "variable", "flag"}
	for i, old := range order {
		for j, now := range order {
			t.Run(old+"/"+now, func(t *testing.T) {
				c, err := parseOld(t, oldSetting{old, "boot-grace", "7s"}, oldSetting{now, "startup-timeout", "9s"})
				if i == j {
					if err == nil || !strings.Contains(err.Error(), "one setting") {
						t.Errorf("different values: %v", err)
					}
					if _, err = parseOld(t, oldSetting{old, "boot-grace", "9s"}, oldSetting{now, "startup-timeout", "9s"}); err != nil {
						t.Errorf("the same value: %v", err)
					}
					return
				}
				want := map[bool]time.Duration{true: 7 * time.Second, false: 9 * time.Second}[i > j]
				if err != nil || c.StartupTimeout != want || len(c.Warnings) != 1 {
					t.Errorf("%+v, %v; want %v and one warning", c, err, want)
				}
			})
		}
	}
}

func TestOldSettingsAreNotOffered(t *testing.T) {
	var help bytes.Buffer
	if _, err := Parse([]string{"--help"}, &help); !errors.Is(err, ErrHelp) {
		t.Fatal(err)
	}
	for _, name := range []string{"boot-grace", "takeback", "sync-timeout", "min-in-sync"} {
		if strings.Contains(help.String(), name) {
			t.Errorf("--help has %s", name)
		}
	}
}

func TestReadSecretFileThatIsMissing(t *testing.T) {
	dir := t.TempDir()
	admin, read := filepath.Join(dir, "admin"), filepath.Join(dir, "read")
	write := func(name string) {
		if err := os.WriteFile(name, []byte("secret-of-"+filepath.Base(name)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	args := []string{"--admin=:5626", "--insecure", "--read-secret-file", read}
	if _, err := Parse(args, io.Discard); !errors.As(err, new(Temporary)) {
		t.Fatalf("without another secret the admin port would be open: %v", err)
	}
	write(admin)
	c, err := Parse(append(args, "--admin-secret-file", admin), io.Discard)
	if err != nil || len(c.ReadSecrets.All()) != 0 || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], read) {
		t.Fatalf("%+v, %v", c, err)
	}
	if all := c.Reload(); len(all) != 1 || all[0].What != "--admin-secret-file" {
		t.Errorf("reloaded %+v", all)
	}
	write(read)
	c.ReloadChanged()
	if all := c.ReloadChanged(); len(all) != 1 || !c.ReadSecrets.Has([]byte("secret-of-read")) {
		t.Errorf("the new file is not in force: %+v", all)
	}
	if err := os.Remove(read); err != nil {
		t.Fatal(err)
	}
	if all := c.Reload(); len(all) != 2 || all[1].Err == nil {
		t.Errorf("a secret that stays in force without its file is not reported: %+v", all)
	}
}
