package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// place is where sources have the version: after each match of a pattern.
type place struct {
	files  string // a glob
	before string
	python bool
}

const (
	inPackageJSON = `"name": "stile-lock",\s*"version": "`
	inPOM         = `<artifactId>stile-[a-z0-9-]+</artifactId>\s*<version>`
)

// The first place decides what the version is. `make release-version` itself sets that of the Go modules.
var places = []place{
	{files: "client/typescript/package.json", before: inPackageJSON},
	{files: "client/typescript/package-lock.json", before: inPackageJSON},
	{files: "package.json", before: inPackageJSON},
	{files: "client/python/pyproject.toml", before: `(?m)^version = "`, python: true},
	{files: "client/python/pyproject.toml", before: `"stile-server==`, python: true},
	{files: "client/rust/Cargo.toml", before: `name = "stile-lock"\s*version = "`},
	{files: "client/java/pom.xml", before: inPOM},
	{files: "client/java/*/pom.xml", before: inPOM},
	{files: "client/java/README.md", before: inPOM},
}

func (p place) spelling(v version) string {
	if p.python {
		return v.pep440
	}
	return v.semver
}

// visit calls f for each file of each place. The pattern's groups are what precedes the version, and the version.
func visit(root string, f func(p place, path string, text []byte, pattern *regexp.Regexp) error) error {
	for _, p := range places {
		pattern := regexp.MustCompile(`(` + p.before + `)([0-9][0-9A-Za-z.+-]*)`)
		paths, err := filepath.Glob(filepath.Join(root, p.files))
		if err != nil {
			return err
		}
		if len(paths) == 0 {
			return fmt.Errorf("there is no %s; run this in the root of the repository", p.files)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if !pattern.Match(text) {
				return fmt.Errorf("%s has no version after %s; correct the file, or the places in stile-pack", path, p.before)
			}
			if err := f(p, path, text, pattern); err != nil {
				return err
			}
		}
	}
	return nil
}

// readVersion fails unless all places agree.
func readVersion(root string) (v version, err error) {
	err = visit(root, func(p place, path string, text []byte, pattern *regexp.Regexp) (err error) {
		for _, m := range pattern.FindAllSubmatch(text, -1) {
			found := string(m[2])
			if v == (version{}) {
				if v, err = parseVersion(found); err != nil {
					return fmt.Errorf("%s: %w", path, err)
				}
			}
			if found != p.spelling(v) {
				return fmt.Errorf("%s has the version %s, but %s has %s; run make release-version", path, found, places[0].files, v.semver)
			}
		}
		return nil
	})
	return v, err
}

func writeVersion(root string, v version) error {
	return visit(root, func(p place, path string, text []byte, pattern *regexp.Regexp) error {
		return os.WriteFile(path, pattern.ReplaceAll(text, []byte("${1}"+p.spelling(v))), 0o644)
	})
}
