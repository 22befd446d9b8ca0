//go:build linux

package faults

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/internal/holder"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "the first seed")
	runs         = flag.Uint64("runs", 1, "how many seeds to run")
	onlyClusters = flag.String("clusters", "", "run only these clusters, separated by commas")
	onlyFaults   = flag.String("faults", "", "cause only these faults, separated by commas")
	long         = flag.Bool("long", false, "also run the clusters and the faults that take long")
	stiledFlag   = flag.String("stiled", "", "the program under test, instead of the one in this checkout")
	keepIn       = flag.String("keep", os.TempDir(), "the directory in which a failed run leaves its logs")
	testees      = map[string]string{} // the commands, by language
)

func init() {
	flag.Func("testee", "LANGUAGE=COMMAND: a further client, with a command for the root of the repository; may be repeated", func(text string) error {
		language, command, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want LANGUAGE=COMMAND")
		}
		testees[language] = command
		return nil
	})
}

func TestMain(m *testing.M) {
	holder.Main()
	flag.Parse()
	// The clusters mostly wait, so they run side by side also on two cores.
	parallel := flag.Lookup("test.parallel")
	if parallel.Value.String() == parallel.DefValue {
		_ = parallel.Value.Set(fmt.Sprint(len(chosenLayouts()) + 1)) // a number is valid
	}
	m.Run()
}

// plan is all that decides one run.
type plan struct {
	layout
	Seed    uint64
	Faults  []string
	Stiled  string
	Stile   string
	Testees map[string]string
	Dir     string // for the run's files
}

// TestFaults takes each kind of holder through its faults, and then each kind of cluster, in an order that the seed decides.
func TestFaults(t *testing.T) {
	if isolated() {
		runIsolated(t)
		return
	}
	p := newPlan(t)
	p.Stiled = *stiledFlag
	if p.Stiled == "" {
		p.Stiled = build(t, "server/cmd/stiled", builtAsTheTest()...)
	}
	checkNames(t, "fault", *onlyFaults, slices.AppendSeq(faultNames(), maps.Keys(holderFaults)))
	names := []string{holdersCluster}
	for _, l := range layouts {
		names = append(names, l.Name)
	}
	checkNames(t, "cluster", *onlyClusters, names)
	chosen := slices.DeleteFunc(chosenLayouts(), func(l layout) bool { return len(faultsOf(l)) == 0 })
	ofHolders := chosenHolderFaults()
	if len(chosen)+len(ofHolders) == 0 {
		t.Fatal("none of these faults applies to these clusters: see catalogue_test.go")
	}
	if len(testees) == 0 {
		t.Log("*** LEFT OUT: the clients in other languages than Go. make faults runs them too.")
	}

	// These faults have no seed. They come before the clusters and the other tests, which a burst would disturb.
	if len(ofHolders) > 0 {
		t.Run(holdersCluster, func(t *testing.T) { runHolders(t, p, ofHolders) })
	}
	if len(chosen) == 0 {
		return
	}
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			for _, l := range chosen {
				t.Run(l.Name, func(t *testing.T) {
					t.Parallel()
					p := p.on(l)
					p.Seed = seed
					runAndReport(t, p)
				})
			}
		})
	}
}

func newPlan(t *testing.T) plan {
	t.Helper()
	p := plan{Stile: build(t, "tools/cmd/stile"), Testees: map[string]string{"go": build(t, "conformance/cmd/stile-testee-go")}}
	for language, command := range testees {
		p.Testees[language] = "cd ../../.. && exec " + command
	}
	return p
}

// on returns the plan for a kind of cluster. The clusters that test the disk leave out the clients in other languages.
func (p plan) on(l layout) plan {
	p.layout = l
	p.Faults = faultsOf(l)
	switch {
	case l.TLS:
		p.Testees = nil
	case l.Disk != disk.Model, l.LongLog:
		p.Testees = map[string]string{"go": p.Testees["go"]}
	}
	return p
}

// runAndReport runs a plan, and keeps its files if it fails.
func runAndReport(t *testing.T, p plan) {
	t.Helper()
	var err error
	p.Dir, err = os.MkdirTemp(*keepIn, fmt.Sprintf("stile-faults-%s-%d-", p.Name, p.Seed))
	ok(t, err)
	t.Cleanup(func() {
		if !t.Failed() {
			ok(t, os.RemoveAll(p.Dir))
		}
	})
	output, passed := isolate(t, p)
	t.Logf("\n%s", output)
	if !passed {
		t.Errorf("seed %d has failed. The logs are in %s. To repeat it:\n\n    %s\n", p.Seed, p.Dir, p.command())
	}
}

// command repeats the faults and the callers' choices of a run, though not the machine's timing.
func (p plan) command() string {
	command := fmt.Sprintf("make faults SEED=%d SEEDS=1 CLUSTERS=%s", p.Seed, p.Name)
	if !*long {
		command += " LONG=false"
	}
	if *onlyFaults != "" {
		command += " FAULTS=" + *onlyFaults
	}
	if *stiledFlag != "" {
		command += " PROGRAM=" + *stiledFlag
	}
	return command
}

// checkNames ends the test if a flag's list has an unknown name.
func checkNames(t *testing.T, what, list string, all []string) {
	t.Helper()
	if list == "" {
		return
	}
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(all, name) {
			t.Fatalf("there is no %s %q: choose from %s", what, name, strings.Join(all, ","))
		}
	}
}

func build(t *testing.T, pkg string, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), filepath.Base(pkg))
	ok(t, rig.BuildProgram(path, pkg, flags...))
	return path
}

// builtAsTheTest returns the flags that give a node the race detector and the tags of this test.
func builtAsTheTest() (flags []string) {
	info, _ := debug.ReadBuildInfo()
	for _, setting := range info.Settings {
		switch setting.Key {
		case "-race":
			flags = append(flags, "-race")
		case "-tags":
			flags = append(flags, "-tags", setting.Value)
		}
	}
	return flags
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
