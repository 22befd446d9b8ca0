package config

import (
	"reflect"
	"strings"
	"testing"
)

func TestOtherSpellings(t *testing.T) {
	clean(t)
	for typed, meant := range map[string]string{
		"log-level: INFO":        "--log-level=info",
		"log-level: warning":     "--log-level=warn",
		"LOG_FORMAT: JSON":       "--log-format=json",
		"replication: Quorum":    "--replication=quorum",
		"insecure: on":           "--insecure",
		"proxy_protocol: Off":    "--proxy-protocol=false",
		"history: false":         "--history=off",
		"max_lease: 1h":          "--max-lease=1h",
		"max-lease: 1 h":         "--max-lease=1h",
		"max-lease: 2d":          "--max-lease=48h",
		"failback-delay: Manual": "--failback-delay=manual",
		"failback-delay: 2 min":  "--failback-delay=2m",
	} {
		t.Run(typed, func(t *testing.T) {
			want := parse(t, meant)
			check := func(where string, got *Config) {
				got.File = ""
				got.Environment = want.Environment
				if !reflect.DeepEqual(got, want) {
					t.Errorf("%s: got %+v, want %+v", where, got, want)
				}
			}
			name, value, _ := strings.Cut(typed, ": ")
			check("in the file", parse(t, "--config", file(t, typed)))
			check("as a flag", parse(t, "--"+name+"="+value))
			t.Setenv(variableOf(name), value)
			check("as a variable", parse(t))
		})
	}
}

func TestOnlyChoicesAreRespelled(t *testing.T) {
	clean(t)
	got := parse(t, "--State_Dir", "Warning").StateDir
	if !strings.HasSuffix(got, "Warning") {
		t.Errorf("the state directory is %s", got)
	}
}

func TestTwoSpellingsOfOneSetting(t *testing.T) {
	clean(t)
	refused(t, []string{"--config", file(t, "max-lease: 1h\nmax_lease: 2h")}, `line 2: "max_lease" and "max-lease" are one setting`)
	refused(t, []string{"--config", file(t, "maxLease: 1h\nmax_lease: 1h")}, "are one setting")
	refused(t, []string{"--max_lease", "1h", "--max-lease=2h"}, "--max_lease and --max-lease are one setting")
	refused(t, []string{"--config", file(t, "force_new_cluster: on")}, "can't be set in a file")
	got := parse(t, "--config", file(t, "max-lease: 1h"), "--max_lease=2h").MaxLease
	if got.Hours() != 2 {
		t.Errorf("a flag does not override the file: %v", got)
	}
}
