package config

import (
	"encoding/hex"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

func TestSecretVectors(t *testing.T) {
	clean(t)
	for _, v := range vectors[[]struct {
		File, Hex, Error string
		Secrets          []string
	}](t, "secrets.json") {
		raw, err := hex.DecodeString(v.Hex)
		if err != nil {
			t.Fatal(err)
		}
		args := []string{"--secret-file", file(t, v.File+string(raw))}
		if v.Error != "" {
			refused(t, args, v.Error)
		} else if got := lines(parse(t, args...).Secrets.All()); got != strings.Join(v.Secrets, ",") {
			t.Errorf("%q: %q", v.File, got)
		}
	}
}

func TestEndlessFilesAndPipes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /dev/zero and /dev/fd")
	}
	clean(t)
	refused(t, []string{"--config=/dev/zero"}, "/dev/zero has more than 4 MiB")
	refused(t, []string{"--secret-file=/dev/zero"}, "/dev/zero has more than 4 MiB")
	refused(t, []string{"--tls-cert=/dev/zero", "--tls-key=/dev/zero"}, "/dev/zero has more than 4 MiB")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	_, _ = w.WriteString("sesame\n")
	_ = w.Close()
	refused(t, []string{fmt.Sprint("--secret-file=/dev/fd/", r.Fd())}, "is a pipe")
}

func TestNumbersAreDecimal(t *testing.T) {
	clean(t)
	for text, want := range map[string]int{"0100": 100, "09": 9, "10_000": 10_000, "0x10": 16} {
		if got := parse(t, "--config", file(t, "max-connections: "+text)).MaxConnections; got != want {
			t.Errorf("%s is %d, want %d", text, got, want)
		}
	}
	for _, text := range []string{"10,000", "10.000", "1e4", "10k"} {
		refused(t, []string{"--max-connections", text}, "--max-connections", text, "digits only")
	}
}

func TestYAMLThatMeansSomethingElse(t *testing.T) {
	clean(t)
	for content, want := range map[string]string{
		"\ufeff\r\n":                                    "is empty",
		"listen: [::1]:5625\n":                          "an IPv6 address without quotes",
		"peers:\n- [::1]:5625\n":                        "an IPv6 address without quotes",
		"listen:\u00a0:1\nadmin: off\n":                 "a no-break space",
		"peers:\n\t- a:1\n":                             "line 2: found character that cannot start any token; look for a tab",
		"state-dir: !env DIR\n":                         "the YAML tag !env",
		"peers: 127.0.0.1:5625 #0, 127.0.0.2:5625 #1\n": "these peers would be ignored",
	} {
		refused(t, []string{"--config", file(t, content)}, want)
	}
	if c := parse(t, "--config", file(t, "\ufeffmax-waiters: 7\r\n")); c.MaxWaiters != 7 {
		t.Errorf("after a byte order mark: %d", c.MaxWaiters)
	}
	refused(t, []string{"--config", file(t, "peers:\n- 127.0.0.1:5625 #3\n- 127.0.0.2:5625\n")}, `line 2: "#3" is a comment`, "remove the comment")
	refused(t, []string{"--config", file(t, "peers: 127.0.0.1:5625 #3\n")}, `line 1: "#3" is a comment`)
	refused(t, []string{"--config", file(t, "peers: [\n  127.0.0.1:5625,\n  127.0.0.2:5625 #3\n]\n")}, `line 3: "#3" is a comment`)
	parse(t, "--config", file(t, "peers:\n- 127.0.0.1:5625#3 # 1\n- 127.0.0.2:5625#4 # 2nd rack\n"))
}

// warns fails the test unless the settings are accepted with this one warning.
func warns(t *testing.T, want string, args ...string) *Config {
	t.Helper()
	c := parse(t, args...)
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], want) {
		t.Errorf("%q: warnings %q, want %q", args, c.Warnings, want)
	}
	return c
}

func TestSecondConfig(t *testing.T) {
	clean(t)
	first, second := file(t, "max-waiters: 7\n"), file(t, "max-connections: 8\n")
	want := "the settings in " + first + " would be ignored"
	refused(t, []string{"--config", first, "--config=" + second}, want, "it has used only "+second)
	refused(t, []string{"--config", first, "--config", second, "--discard-log"}, want)
	// Nothing is lost if both name one file, and a flag overrides its variable as any other does.
	t.Setenv("STILE_CONFIG", first)
	if c := parse(t, "--config", second, "--config", second); c.MaxWaiters == 7 || c.MaxConnections != 8 {
		t.Errorf("%+v", c)
	}
}

func TestIgnoredVariables(t *testing.T) {
	clean(t)
	for name, want := range map[string]string{"STILED_PEERS": "the setting is STILE_PEERS", "STILE_TLS": "does not use TLS"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "true")
			warns(t, want)
		})
	}
}
