package deploy

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const thirdParty = "THIRD_PARTY_LICENSES"

var licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)(\.md|\.txt)?$`)

// releaseConfig is what these tests need of .goreleaser.yaml.
type releaseConfig struct {
	Builds []struct {
		Dir, Main    string
		Goos, Goarch []string
	}
	Archives []struct {
		Name  string `json:"name_template"`
		Files []packedFile
	}
	Nfpms []struct {
		ID       string
		Name     string `json:"file_name_template"`
		Contents []packedFile
	}
	Sboms    []struct{ Documents []string }
	Checksum struct {
		Name string `json:"name_template"`
	}
	Signs    []struct{ Signature string }
	Snapshot struct {
		Version string `json:"version_template"`
	}
}

type packedFile struct{ Src, Dst, Type, Packager string }

func readReleaseConfig(t *testing.T) releaseConfig {
	t.Helper()
	var config releaseConfig
	err := yaml.Unmarshal([]byte(read(t, "../../.goreleaser.yaml")), &config)
	if err != nil || len(config.Builds) == 0 || len(config.Archives) == 0 || len(config.Nfpms) == 0 {
		t.Fatalf(".goreleaser.yaml is not understood: %v, %+v", err, config)
	}
	return config
}

// linkedDirs maps the directory of each third-party package in a released program, and the
// directories above it in its module, to the module's path.
func linkedDirs(t *testing.T) map[string]string {
	t.Helper()
	builds := readReleaseConfig(t).Builds
	args := []string{"list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}"}
	for _, build := range builds {
		args = append(args, path.Join("../..", build.Dir, build.Main))
	}
	dirs := map[string]string{}
	t.Setenv("CGO_ENABLED", "0")
	for _, goos := range builds[0].Goos {
		for _, goarch := range builds[0].Goarch {
			t.Setenv("GOOS", goos)
			t.Setenv("GOARCH", goarch)
			for line := range strings.Lines(output(t, "go", args...)) {
				fields := strings.Split(strings.TrimSpace(line), "\t")
				module, root := fields[0], fields[1]
				for dir := fields[2]; strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
					dirs[dir] = module
				}
			}
		}
	}
	return dirs
}

// This test asks Go and not go-licenses, so it also finds a text that go-licenses overlooks.
func TestThirdPartyLicensesAreComplete(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	parts := strings.Split(read(t, "../../"+thirdParty), "\n"+strings.Repeat("=", 80)+"\n")
	packagesOf := map[string]string{}
	for i := 1; i+1 < len(parts); i += 2 {
		packagesOf[words(parts[i+1])] += "\n" + strings.ReplaceAll(parts[i], "\n", "/\n") + "/"
	}
	dirs := linkedDirs(t)
	licensed := map[string]bool{}
	for dir, module := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			if entry.IsDir() || !licenceFile.MatchString(entry.Name()) {
				continue
			}
			licensed[module] = true
			file := filepath.Join(dir, entry.Name())
			if !strings.Contains(packagesOf[words(read(t, file))], "\n"+module+"/") {
				t.Errorf("%s lacks %s; run make licenses", thirdParty, file)
			}
		}
	}
	for dir, module := range dirs {
		if !licensed[module] {
			t.Errorf("%s has no licence, so no released program may link it", dir)
		}
	}
	if !licensed["go.etcd.io/raft/v3"] {
		t.Errorf("the modules of stiled were not found, only %v", licensed)
	}
}

// make snapshot-test looks into the files that goreleaser builds.
func TestReleaseConfigPacksThirdPartyLicenses(t *testing.T) {
	config := readReleaseConfig(t)
	for _, archive := range config.Archives {
		if !slices.Contains(archive.Files, packedFile{Src: thirdParty}) {
			t.Errorf("an archive lacks %s", thirdParty)
		}
	}
	for _, p := range config.Nfpms {
		if !slices.ContainsFunc(p.Contents, func(f packedFile) bool { return f.Src == thirdParty && f.Packager == p.ID }) {
			t.Errorf("the %s lacks %s", p.ID, thirdParty)
		}
	}
}
