package client

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/report"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
)

// A call that follows another one onto a silent connection must wait there, and not repeat its request.
func TestThePlainClientFloodsNoSilentConnection(t *testing.T) {
	const mostCopies = 10 // a call may ask again after a lost keep
	if !tcp.Simulated() {
		t.Skip("needs virtual time, to be quick")
	}
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // A bubble must outlast the client's goroutines.
		config := suite.Config{Tags: "C-13.11-history/silence", Seed: 1, SleepOff: time.Hour}
		run, err := suite.Run(t.Context(), steps.Half(Program("plain", Faults{})), config)
		if err != nil {
			t.Fatal(err)
		}
		copies := map[string]int{}
		for _, e := range run.Scenarios[0].Events {
			if e.Kind == report.Received && strings.HasPrefix(e.Text, "A ") {
				copies[e.Conn+": "+e.Text]++
			}
		}
		if len(copies) == 0 {
			t.Error("no server has read an acquire")
		}
		for request, n := range copies {
			if n > mostCopies {
				t.Errorf("%s came %d times", request, n)
			}
		}
	})
}
