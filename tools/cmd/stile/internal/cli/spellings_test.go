package cli

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestOtherSpellings(t *testing.T) {
	for typed, meant := range map[string]string{
		"lock k --no_wait --MAX_HOLD=1d --leftover Wait --tls=on true": "lock k --no-wait --max-hold=24h --leftover wait --tls true",
		"lock k --Also A --Also B --lease 2min --quiet=off true":       "lock k --also A --also B --lease 2m true",
		"--retry_for 5S acquire k":                                     "--retry-for 5s acquire k",
	} {
		var got, want CLI
		_, _, err := parseAnySpelling(&got, strings.Fields(typed))
		_, _, errOfMeant := parseAnySpelling(&want, strings.Fields(meant))
		if err != nil || errOfMeant != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", typed, got, err, want, errOfMeant)
		}
	}
}

func TestOtherSpellingsInVariables(t *testing.T) {
	t.Setenv("STILE_TLS", "On")
	t.Setenv("STILE_RETRY_FOR", "1 min")
	var c CLI
	_, _, err := parseAnySpelling(&c, []string{"status"})
	if err != nil || !c.TLS || *c.RetryFor != time.Minute {
		t.Errorf("%+v, %v", c.Globals, err)
	}
}

func TestTheJobKeepsItsSpelling(t *testing.T) {
	for _, job := range []string{"Run --no_wait On", "-- Run --no_wait", "-- --no_wait"} {
		var c CLI
		_, _, err := parseAnySpelling(&c, strings.Fields("lock Yes --value True --no_wait "+job))
		if err != nil || c.Lock.Key != "Yes" || c.Lock.Value != "True" || strings.Join(c.Lock.Command, " ") != job {
			t.Errorf("%s: %+v, %v", job, c.Lock, err)
		}
	}
}

func TestAmbiguousSpellings(t *testing.T) {
	for line, want := range map[string]string{
		"lock k --max_hold 1h --max-hold 2h true": "--max-hold is given in two spellings",
		"lock k --max_hold 1h --maxHold 2h true":  "--max-hold is given in two spellings",
		"lock k --max_hold 1M true":               `"1M" is not a duration`,
		"lock k --max_hold 1 h true":              "has no unit",
		"lock k --max_hald 1h true":               "unknown flag --max_hald",
		"lock k --tls=maybe true":                 "neither true nor false",
	} {
		_, _, err := parseAnySpelling(new(CLI), strings.Fields(line))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}
