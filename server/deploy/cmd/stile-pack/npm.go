package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
)

type manifest = map[string]any

const platformReadme = `# %s

The programs of [Stile](%s) for one platform. The package stile-server picks the right one.

Stile is not published yet, and a package of either name on npm is not ours.
[Build the packages from source](%[2]s/blob/main/docs/install.md#until-the-first-release).
`

// npmPackages are one with the programs for each platform, and stile-server, which starts
// them. It depends on all of them as optional, so npm installs the one that fits.
func npmPackages(r release) ([]file, error) {
	var all []file
	optional := map[string]string{}
	for _, b := range r.builds {
		name := npmName(b)
		optional[name] = r.version.semver
		readme := fmt.Appendf(nil, platformReadme, name, repository)
		// Yarn would keep the package in a zip file, from which no program can start.
		own := manifest{"os": []string{b.os}, "cpu": []string{b.cpu}, "preferUnplugged": true}
		p, err := npmPackage(r, name, own, append([]file{{name: "README.md", text: readme}}, b.programs...))
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	p, err := npmServer(r, manifest{"optionalDependencies": optional}, nil)
	return append(all, p), err
}

// npmLocalPackage is stile-server for an install from a file. It contains the programs, because pnpm
// asks the registry for every dependency, even for one whose file it installs in the same command.
func npmLocalPackage(r release) ([]file, error) {
	var programs []file
	for _, b := range r.builds {
		for _, program := range b.programs {
			program.name = npmName(b) + "/" + program.name
			programs = append(programs, program)
		}
	}
	p, err := npmServer(r, manifest{"preferUnplugged": true}, programs)
	return []file{p}, err
}

func npmName(b build) string { return "@stile-lock/server-" + b.os + "-" + b.cpu }

// npmServer is the package stile-server, with further fields and files.
func npmServer(r release, fields manifest, further []file) (file, error) {
	files := append([]file{{name: "README.md", text: r.description}}, further...)
	scripts, err := embedded.ReadDir("npm")
	if err != nil {
		return file{}, err
	}
	for _, script := range scripts {
		text, err := embedded.ReadFile("npm/" + script.Name())
		if err != nil {
			return file{}, err
		}
		files = append(files, file{script.Name(), text, bytes.HasPrefix(text, []byte("#!"))})
	}
	own := manifest{
		"main": "index.cjs", "types": "index.d.cts", "engines": manifest{"node": ">=26"},
		"bin": manifest{"stile-server": "stiled.cjs", "stiled": "stiled.cjs", "stile": "stile.cjs"},
	}
	maps.Copy(own, fields)
	return npmPackage(r, "stile-server", own, files)
}

// npmPackage has the file name that `npm pack` would give it.
func npmPackage(r release, name string, own manifest, files []file) (file, error) {
	m := manifest{
		"name": name, "version": r.version.semver, "description": summary, "license": "MIT",
		// Trusted publishing compares this with the repository of the workflow.
		"repository": manifest{"type": "git", "url": "git+" + repository + ".git"},
	}
	maps.Copy(m, own)
	var about bytes.Buffer
	encoder := json.NewEncoder(&about)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(m); err != nil {
		return file{}, err
	}
	common := []file{
		{name: "package.json", text: about.Bytes()},
		{name: "LICENSE", text: r.licence},
		{name: "THIRD_PARTY_LICENSES", text: r.thirdParty},
	}
	text, err := tarred(append(common, files...))
	return file{name: strings.NewReplacer("@", "", "/", "-").Replace(name) + "-" + r.version.semver + ".tgz", text: text}, err
}

func tarred(files []file) ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for _, f := range files {
		if err := archive.WriteHeader(&tar.Header{
			Name: "package/" + f.name, Mode: int64(f.mode()), Size: int64(len(f.text)),
			ModTime: time.Date(1985, 10, 26, 8, 15, 0, 0, time.UTC), // as npm pack
		}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(f.text); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	err := compressed.Close()
	return out.Bytes(), err
}
