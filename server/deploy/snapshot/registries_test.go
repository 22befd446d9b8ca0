package snapshot

import (
	"debug/macho"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// packageSums lists the files for the registries, each with its digest.
func packageSums(t *testing.T, dist string) string {
	t.Helper()
	var sums strings.Builder
	dir := filepath.Join(dist, "packages")
	if err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			sums.WriteString(digest(t, filepath.Join(dir, name)) + "  " + name + "\n")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return sums.String()
}

func TestAllPackagesHaveOneVersion(t *testing.T) {
	base, build, _ := strings.Cut(version(t), "-source.")
	_, commit, _ := strings.Cut(build, ".g")
	semver, python := base+"-snapshot.g"+commit, base+".dev0+g"+commit
	one(t, "packages/pypi/stile_lock-"+python+"-py3-none-any.whl")
	one(t, "packages/pypi/stile_server-"+python+"-py3-none-win_arm64.whl")
	one(t, "packages/crates/stile-lock-"+semver+".crate")
	for _, name := range []string{"stile-lock", "stile-server", "stile-lock-server-darwin-x64"} {
		one(t, "packages/npm/"+name+"-"+semver+".tgz")
	}
	for _, name := range []string{"stile-lock", "stile-testing", "stile-shedlock", "stile-spring"} {
		for _, suffix := range []string{".pom", ".jar", "-sources.jar", "-javadoc.jar"} {
			one(t, filepath.Join("packages/maven/io/github/stile-lock", name, semver, name+"-"+semver+suffix))
		}
	}
}

// A new Go may need a newer macOS. The wheels must then say so.
func TestWheelsNameTheirMacOS(t *testing.T) {
	const buildVersion = 0x32 // LC_BUILD_VERSION
	for goarch, cpu := range map[string]string{"amd64": "x86_64", "arm64": "arm64"} {
		f, err := macho.NewFile(openFile(t, binary(t, "stiled", "darwin", goarch)))
		if err != nil {
			t.Fatal(err)
		}
		var major uint32
		for _, load := range f.Loads {
			if raw := load.Raw(); f.ByteOrder.Uint32(raw) == buildVersion {
				major = f.ByteOrder.Uint32(raw[12:]) >> 16
			}
		}
		one(t, fmt.Sprintf("packages/pypi/stile_server-*-macosx_%d_0_%s.whl", major, cpu))
	}
}
