package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestPages(t *testing.T) {
	files, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{`.TH "STILED" "1"`, `.SH "SIGNALS"`, `\-\-max\-lease`, "STILE_MAX_LEASE"} {
		if !strings.Contains(files["man/stiled.1"], part) {
			t.Errorf("the man page has no %q", part)
		}
	}
	for line, want := range map[string]string{
		"stiled --replication ": "async quorum sync",
		"stiled --log-level = ": "debug error info warn",
		"stiled --check ":       "active config healthz readyz",
		"stiled --listen ":      "",
		"stiled --log-":         "--log-format --log-level",
	} {
		words := strings.Split(line, " ")
		cmd := exec.Command("bash")
		cmd.Stdin = strings.NewReader(files["completions/bash/stiled"] + fmt.Sprintf(
			"compopt() { :; }\nCOMP_WORDS=('%s'); COMP_CWORD=%d; _stiled; printf '%%s\\n' \"${COMPREPLY[@]}\"\n", strings.Join(words, "' '"), len(words)-1))
		out, err := cmd.CombinedOutput()
		got := strings.Fields(string(out))
		slices.Sort(got)
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%q: %q are offered, want %q: %v", line, got, want, err)
		}
	}
}
