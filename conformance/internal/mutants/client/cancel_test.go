package client

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/report"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// withoutCancel is the plain client behind a testee that drops each cancel. The testee also takes its time for the
// command lock, so that calls end while their user asks for the count.
func withoutCancel() testee.Program {
	plain := Program("plain", Faults{}).(testee.Func)
	return testee.Func{Name: plain.Name, Run: func(in io.Reader, out io.Writer) {
		passed, pass := io.Pipe()
		go func() {
			defer func() { _ = pass.Close() }()
			lines := bufio.NewScanner(in)
			for lines.Scan() {
				var r testee.Request
				_ = json.Unmarshal(lines.Bytes(), &r)
				line := lines.Text()
				passOn := func() { _, _ = fmt.Fprintln(pass, line) }
				switch r.Do {
				case "cancel":
				case "lock":
					time.AfterFunc(200*time.Millisecond, passOn)
				default:
					passOn()
				}
			}
		}()
		plain.Run(passed, out)
	}}
}

// TESTEE.md doesn't list cancel for the profile safe.
func TestTheHistoryNeedsNoCancel(t *testing.T) {
	if !tcp.Simulated() {
		t.Skip("needs virtual time, to tell whether a call has ended before its cancel")
	}
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // A bubble must outlast the client's goroutines.
		config := suite.Config{Tags: "C-13.11-history/delays", Seed: 1, SleepOff: time.Hour}
		run, err := suite.Run(t.Context(), steps.Half(withoutCancel()), config)
		if err != nil {
			t.Fatal(err)
		}
		s := run.Scenarios[0]
		if s.Outcome != report.Passed {
			t.Errorf("%s: %s %s %v", s.ID, s.Outcome, s.Reason, s.Failure)
		}
		checkCancels(t, s.Events)
	})
}

// checkCancels wants some cancels, and none for a call that had ended before.
func checkCancels(t *testing.T, transcript []report.Event) {
	t.Helper()
	ended := map[int]time.Duration{}
	cancels := 0
	for _, e := range transcript {
		var line testee.Request // a reply has only the id in common with it
		_ = json.Unmarshal([]byte(e.Text), &line)
		if e.Kind == report.Received {
			ended[line.ID] = e.At
		}
		if line.Do != "cancel" {
			continue
		}
		cancels++
		at, hasEnded := ended[line.Call]
		if hasEnded && at < e.At {
			t.Errorf("%s came %v after the end of its call", e.Text, e.At-at)
		}
	}
	if cancels == 0 {
		t.Error("no user has given up")
	}
}
