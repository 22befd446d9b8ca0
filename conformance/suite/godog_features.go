package suite

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/cucumber/godog"
)

// addFeatures puts the half's feature files in front of those of the options, under names such as
// stile/server/lease.feature. It returns the half's scenarios by file and line.
func addFeatures(options *godog.Options, half Half) (map[string]*Scenario, error) {
	files := featureFiles{added: fstest.MapFS{}, users: options.FS}
	usersPaths := options.Paths
	if len(usersPaths) == 0 && len(options.FeatureContents) == 0 && isDirectory(files, "features") {
		usersPaths = []string{"features"} // godog's default
	}
	list, err := Scenarios(half.FS)
	if err != nil {
		return nil, err
	}
	scenarios := map[string]*Scenario{}
	var paths []string
	for _, s := range list {
		name := path.Join("stile", half.Name, s.File)
		scenarios[at(name, s.Line)] = s
		if slices.Contains(paths, name) {
			continue
		}
		text, err := fs.ReadFile(half.FS, s.File)
		if err != nil {
			return nil, err
		}
		files.added[name] = &fstest.MapFile{Data: text}
		paths = append(paths, name)
	}
	// godog numbers the scenarios of FeatureContents and of Paths separately, and then mixes up their results.
	for _, feature := range options.FeatureContents {
		name := path.Join("contents", feature.Name)
		files.added[name] = &fstest.MapFile{Data: feature.Contents}
		paths = append(paths, name)
	}
	options.FS, options.Paths, options.FeatureContents = files, append(paths, usersPaths...), nil
	return scenarios, nil
}

// checkSelection returns an error for tags with which godog would pass without running what the user has asked for.
func checkSelection(options godog.Options, scenarios map[string]*Scenario) error {
	if options.Tags == "" {
		return nil
	}
	tags := strings.FieldsFunc(options.Tags, func(r rune) bool { return strings.ContainsRune(",&@ ", r) })
	for _, s := range scenarios {
		outline, _, isExample := strings.Cut(s.ID, "/")
		if isExample && slices.Contains(tags, s.ID) && !strings.Contains(options.Tags, "~@"+s.ID) {
			return fmt.Errorf("godog can't select the example %s: use the tag @%s, which runs all examples of its outline", s.ID, outline)
		}
	}
	features, err := godog.TestSuite{Options: &options}.RetrieveFeatures()
	if err != nil {
		return err
	}
	for _, feature := range features {
		if len(feature.Pickles) > 0 {
			return nil
		}
	}
	return fmt.Errorf("there is nothing to run: no scenario has the tags %q; `stile-conformance list` shows Stile's, with their tags", options.Tags)
}

// featureFiles adds files to the user's file system.
type featureFiles struct {
	added fstest.MapFS
	users fs.FS // nil for the operating system's, as in godog
}

func (f featureFiles) Open(name string) (fs.File, error) {
	switch {
	case f.added[name] != nil:
		return f.added.Open(name)
	case f.users != nil:
		return f.users.Open(name)
	}
	return os.Open(name)
}

func isDirectory(files fs.FS, name string) bool {
	info, err := fs.Stat(files, name)
	return err == nil && info.IsDir()
}
