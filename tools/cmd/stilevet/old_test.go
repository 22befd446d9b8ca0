package main

import (
	"strings"
	"testing"
)

func TestFlagsOfRemovedAnalyzers(t *testing.T) {
	dir := misuse(t)
	flags := []string{"-droppederr=false", "-deafdo=false", "-directive", "."}
	for _, command := range [][]string{{bin}, {"go", "vet", "-vettool=" + bin}} {
		out, _ := run(t, dir, command[0], append(command[1:], flags...)...)
		checkReports(t, out)
		if strings.Count(out, "has no effect") != 3 || !strings.Contains(out, "errcheck") {
			t.Errorf("%s: want one warning for each flag:\n%s", command[0], out)
		}
	}
	if out, _ := run(t, dir, bin, "help"); strings.Contains(out, "deafdo") {
		t.Errorf("the help has a removed analyzer:\n%s", out)
	}
}
