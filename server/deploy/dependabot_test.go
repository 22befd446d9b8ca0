package deploy

import (
	"path"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// ecosystems has Dependabot's name of the ecosystem, for each name of a file that lists dependencies.
var ecosystems = map[string]string{
	"go.mod":           "gomod",
	"package.json":     "npm",
	"pyproject.toml":   "pip",
	"requirements.txt": "pip",
	"Cargo.toml":       "cargo",
	"pom.xml":          "maven",
	"build.gradle":     "gradle",
	"build.gradle.kts": "gradle",
	"Gemfile":          "bundler",
	"composer.json":    "composer",
	"Dockerfile":       "docker",
	"compose.yaml":     "docker-compose",
	"Chart.yaml":       "helm",
	"action.yml":       "github-actions",
}

// watchedDirectory is a directory, from the root of the repository, in which Dependabot reads an ecosystem's manifest.
type watchedDirectory struct{ ecosystem, dir string }

func readDependabot(t *testing.T) map[watchedDirectory]bool {
	t.Helper()
	var config struct {
		Updates []struct {
			Ecosystem   string `yaml:"package-ecosystem"`
			Directory   string
			Directories []string
		}
	}
	err := yaml.Unmarshal([]byte(read(t, "../../.github/dependabot.yml")), &config)
	if err != nil {
		t.Fatal(err)
	}
	watched := map[watchedDirectory]bool{}
	for _, update := range config.Updates {
		for _, dir := range append(update.Directories, update.Directory) {
			if dir != "" {
				watched[watchedDirectory{update.Ecosystem, dir}] = true
			}
		}
	}
	return watched
}

func TestDependabotWatchesEveryManifest(t *testing.T) {
	needed := map[watchedDirectory]bool{{"github-actions", "/"}: true}
	args := []string{"-C", "../..", "ls-files", "--", ":(exclude,glob)**/testdata/**"}
	for name := range ecosystems {
		args = append(args, ":(glob)**/"+name)
	}
	for file := range strings.FieldsSeq(output(t, "git", args...)) {
		name := "/" + file
		needed[watchedDirectory{ecosystems[path.Base(name)], path.Dir(name)}] = true
	}
	watched := readDependabot(t)
	for at := range needed {
		// Dependabot finds the modules of a Maven project, and the members of a Cargo workspace.
		hasParent := (at.ecosystem == "maven" || at.ecosystem == "cargo") && needed[watchedDirectory{at.ecosystem, path.Dir(at.dir)}]
		if !watched[at] && !hasParent {
			t.Errorf("add %s to the ecosystem %s in .github/dependabot.yml", at.dir, at.ecosystem)
		}
	}
	for at := range watched {
		if !needed[at] {
			t.Errorf(".github/dependabot.yml names %s, which has no manifest of %s", at.dir, at.ecosystem)
		}
	}
}
