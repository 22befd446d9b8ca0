package client

import (
	"errors"
	"flag"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stile-lock/stile/conformance/internal/mutants"
	"github.com/stile-lock/stile/conformance/internal/tcp"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/features"
)

// The long matrix runs on real TCP, which also shows that the simulated network hides nothing.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("matrix").Value.String() != "true" {
		tcp.Simulate()
		debug.SetGCPercent(400) // on virtual time, collecting is much of the work
	}
	m.Run()
}

func matrix() *mutants.Matrix {
	x := &mutants.Matrix{
		Open: func(m *mutants.Mutant) (suite.Half, error) {
			for _, c := range Mutants {
				if c.Name == m.Name {
					return steps.Half(Program(c.Name, c.Faults)), nil
				}
			}
			return suite.Half{}, errors.New("there is no " + m.Name)
		},
		Smoke: []string{
			"C-13.1-one-each", "C-13.4-cycle", "C-13.5-out-of-the-rotation", "C-13.6-fields", "C-13.7-moves-on", "C-13.7-all-refuse",
			"C-13.8-listed", "C-13.11-keep-again", "C-13.12-not-held", "C-13.12-each-its-own-answer", "C-3.2-other-order", "C-8.4-token",
		},
		Mixed: "C-13.11-history",
		Own:   1, Witnesses: true, Record: "fails.txt", At: 12, Concurrency: 24,
	}
	for _, c := range Mutants {
		x.Mutants = append(x.Mutants, mutants.Mutant{Name: c.Name, Clause: c.Clause, Fails: c.Fails, Sometimes: c.Sometimes})
	}
	return x
}

func TestMutants(t *testing.T) {
	t.Parallel()
	matrix().Run(t)
}

// uncaught are scenarios that must hold and that no mutant here fails.
var uncaught = map[string]string{}

func TestTable(t *testing.T) { matrix().Check(t, features.Client(), uncaught) }

// Each of these gives a lock two holders or leaves it behind, also with one connection. TestMutants runs the first
// scenario of each.
func TestSafeCatchesTheUnsafe(t *testing.T) {
	all, err := suite.Scenarios(features.Client())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"lease-counted-from-the-read", "keep-counted-from-the-read", "no-margin", "no-margin-for-a-keep", "lease-as-asked", "keep-as-asked",
		"count-raised-by-sending", "keep-not-held-ignored", "any-answer-grants", "answers-by-order", "a-read-is-a-line", "late-grant-stays",
		"keys-unchecked", "close-releases", "never-renews", "work-not-told", "failed-work-keeps-the-lock", "same-nonces",
		"redirect-renews", "releases-the-unanswered", "held-again", "one-timer", "release-stops-timers", "close-stops-timers", "renews-the-newest",
		"trusts-the-first-keep", "wakes-another-timer",
	} {
		m := Mutants[slices.IndexFunc(Mutants, func(m Mutant) bool { return m.Name == name })]
		if !slices.ContainsFunc(all, func(s *suite.Scenario) bool { return s.Selected(m.Fails[0] + "&&@safe&&@must") }) {
			t.Errorf("%s is made to fail %s, which the profile safe does not require", name, m.Fails[0])
		}
	}
}

// Correct clients that differ from the Go client pass all scenarios but their
// listed @should ones.
func TestDifferent(t *testing.T) {
	for _, m := range Different {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			open := func() (suite.Half, error) { return neverBlamed(t, steps.Half(Program(m.Name, m.Faults))), nil }
			mutants.Right(t, open, 48, m.Fails...)
		})
	}
}
