package deploy

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/stile-lock/stile/conformance/need"
)

func TestOnlyReleasesBecomeLatest(t *testing.T) {
	for tag, latest := range map[string]bool{"v1.1.0": true, "v1.1.0-rc.1": false, "v2.0.0-beta": false} {
		plan, err := exec.Command("make", "-C", "../..", "-n", "image-release", "TAG="+tag).CombinedOutput()
		if err != nil || !strings.Contains(string(plan), "stile:"+tag) {
			t.Fatalf("make image-release TAG=%s: %v\n%s", tag, err, plan)
		}
		if got := strings.Contains(string(plan), "stile:latest"); got != latest {
			t.Errorf("%s becomes the image latest: %t, want %t", tag, got, latest)
		}
	}
}

// The hash has no say in the order. dpkg and rpm agree on it, because the versions first differ in a word or in a number.
func TestBuildsOfACloneSortByTime(t *testing.T) {
	build := func(time, count, commit string) string {
		fields := strings.NewReplacer("{{ incpatch .Version }}-", "0.0.1~", "{{ .Env.STILE_EPOCH }}", time,
			"{{ .Env.STILE_COUNT }}", count, "{{ .Env.STILE_COMMIT }}", commit)
		return fields.Replace(readReleaseConfig(t).Snapshot.Version)
	}
	rising := []string{
		build("1800000000", "9", "ffffffffffff"), build("1800000000", "10", "111111111111"),
		build("1800000001", "1", "000000000000"), // from a shallow clone
		"0.0.1",
	}
	need.InPath(t, "dpkg")
	for i, higher := range rising[1:] {
		err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", rising[i], "lt", higher).Run()
		if err != nil {
			t.Errorf("%s is no upgrade from %s: %v", higher, rising[i], err)
		}
	}
}

// GitHub renames an asset whose name has a special character, such as the tilde of a pre-release's package.
// `sha256sum --check --ignore-missing` would then skip that file. make snapshot-test checks the real files.
func TestGitHubKeepsTheNamesOfAPreRelease(t *testing.T) {
	config := readReleaseConfig(t)
	// These are the values of ConventionalFileName in nfpm 2.45.
	conventional := map[string]string{"deb": "stile_1.1.0~rc.1_amd64.deb", "rpm": "stile-1.1.0~rc.1-1.x86_64.rpm"}
	fields := map[string]string{"Version": "1.1.0-rc.1", "Os": "linux", "Arch": "amd64", "Binary": "stiled"}
	var got []string
	add := func(text string) {
		var name strings.Builder
		parsed := template.Must(template.New("").Funcs(template.FuncMap{"replace": strings.ReplaceAll}).Parse(text))
		err := parsed.Execute(&name, fields)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, name.String())
	}
	for _, archive := range config.Archives {
		add(archive.Name)
	}
	for _, pkg := range config.Nfpms {
		fields["ConventionalFileName"] = conventional[pkg.ID]
		add(pkg.Name)
	}
	for _, sbom := range config.Sboms {
		for _, document := range sbom.Documents {
			add(document)
		}
	}
	add(config.Checksum.Name)
	for _, sign := range config.Signs {
		add(strings.ReplaceAll(sign.Signature, "${artifact}", config.Checksum.Name))
	}
	want := []string{
		"stile_1.1.0-rc.1_linux_amd64", "stile_1.1.0-rc.1_amd64.deb", "stile-1.1.0-rc.1-1.x86_64.rpm",
		"stile_1.1.0-rc.1_linux_amd64.stiled.cdx.json", "checksums.txt", "checksums.txt.sigstore.json",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the files of the release are\n%q, want\n%q", got, want)
	}
}

// With cgo and glibc, stile lock aborts under a ulimit -v of less than 2 GiB.
func TestBuildHasNoCgo(t *testing.T) {
	t.Setenv("CGO_ENABLED", "1")
	t.Setenv("MAKEFLAGS", "")
	out, err := exec.Command("make", "-s", "-C", "../..", "--no-print-directory", "build", "GO=printenv CGO_ENABLED; true").Output()
	if err != nil || string(out) != "0\n" {
		t.Errorf("make build gives Go CGO_ENABLED=%q, and ends with %v", out, err)
	}
}
