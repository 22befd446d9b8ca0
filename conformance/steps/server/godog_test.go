package server_test

import (
	"bytes"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/programs"
	"github.com/stile-lock/stile/conformance/steps/server"
	"github.com/stile-lock/stile/conformance/suite"
)

// options runs only the scenarios of this text, and writes godog's report into the buffer.
func options(scenarios string, output *bytes.Buffer) *godog.Options {
	feature := godog.Feature{Name: "mine.feature", Contents: []byte("@mine\nFeature: mine\n" + scenarios)}
	return &godog.Options{Tags: "@mine", FeatureContents: []godog.Feature{feature}, Format: "pretty", NoColors: true, Output: output}
}

func TestGodogReleasesTheKeysOfAFailedScenario(t *testing.T) {
	stiled := filepath.Join(t.TempDir(), "stiled")
	err := programs.Build(stiled, "server/cmd/stiled")
	if err != nil {
		t.Fatal(err)
	}
	node := rig.Serve(t, rig.Command(stiled, t.TempDir()))
	half := server.Half(server.Options{Addr: node.Addr})
	register, prefix := half.Register, ""
	half.Register = func(sc *godog.ScenarioContext, w *suite.World) {
		register(sc, w)
		sc.Step(`^the keys are remembered$`, func() { prefix = w.Prefix })
		sc.Step(`^the keys are those that were remembered$`, func() { w.Prefix = prefix })
	}
	var output bytes.Buffer
	tests, err := suite.Godog(half, godog.TestSuite{Options: options(`
		Scenario: fails with a lock
		  Given the keys are remembered
		  And Ann holds door with a lease of 60 s
		  When Bob sends "A door -1 5"
		  Then Bob is granted door
		Scenario: finds the key free
		  Given the keys are those that were remembered
		  Then door is free`, &output)})
	if err != nil {
		t.Fatal(err)
	}
	status := tests.Run()
	for _, want := range []string{"2 scenarios (1 passed, 1 failed)", "Then Bob is granted door # contents/mine.feature:8", "seen "} {
		if status != 1 || !strings.Contains(output.String(), want) {
			t.Fatalf("the status is %d, and the report should have %q:\n%s", status, want, &output)
		}
	}
}

func TestStepsWithoutTheSuiteSayWhatToCall(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	half := server.Half(server.Options{Addr: listener.Addr().String()})
	for name, w := range map[string]*suite.World{"an empty World": {}, "no World": nil} {
		var output bytes.Buffer
		status := godog.TestSuite{
			ScenarioInitializer: func(sc *godog.ScenarioContext) { half.Register(sc, w) },
			Options:             options("Scenario: x\nGiven Ann holds door", &output),
		}.Run()
		if status != 1 || !strings.Contains(output.String(), "pass your godog.TestSuite to suite.Godog") {
			t.Errorf("with %s, the status is %d:\n%s", name, status, &output)
		}
	}
}
