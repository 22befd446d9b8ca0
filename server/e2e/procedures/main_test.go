package procedures

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/invariants"
)

// patience is the timeout for events that must happen.
const patience = time.Minute

// The programs under test.
var stiled, stile string

func TestMain(m *testing.M) {
	flag.Parse()
	var buildFlags []string
	if invariants.Enabled {
		buildFlags = []string{"-tags", "invariants"}
	}
	run := func() int {
		err := prepare()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}
	os.Exit(rig.RunTests(run, &stiled, buildFlags...))
}

func prepare() error {
	stile = filepath.Join(filepath.Dir(stiled), "stile")
	err := rig.BuildProgram(stile, "tools/cmd/stile")
	if err != nil {
		return err
	}
	// The runs mostly wait, so many of them run side by side. All at once would starve their clients of a processor.
	parallel := flag.Lookup("test.parallel")
	if parallel.Value.String() != parallel.DefValue {
		return nil
	}
	return parallel.Value.Set(strconv.Itoa(len(procedures)))
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until repeats a check until it passes. It polls slowly, because some checks start a program.
func until(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", patience, err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}
