package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// platform has the names by which the registries know a system.
type platform struct {
	wheelTags []string // sorted, as a wheel's name has them
	os, cpu   string   // Node's process.platform and process.arch
}

// The programs for Linux are static, so one wheel serves glibc and musl. Go needs macOS 13.
var platforms = map[string]platform{
	"linux-amd64":   {[]string{"manylinux2014_x86_64", "manylinux_2_17_x86_64", "musllinux_1_1_x86_64"}, "linux", "x64"},
	"linux-arm64":   {[]string{"manylinux2014_aarch64", "manylinux_2_17_aarch64", "musllinux_1_1_aarch64"}, "linux", "arm64"},
	"darwin-amd64":  {[]string{"macosx_13_0_x86_64"}, "darwin", "x64"},
	"darwin-arm64":  {[]string{"macosx_13_0_arm64"}, "darwin", "arm64"},
	"windows-amd64": {[]string{"win_amd64"}, "win32", "x64"},
	"windows-arm64": {[]string{"win_arm64"}, "win32", "arm64"},
}

// build is the programs for a platform.
type build struct {
	platform
	programs []file
}

func readBuilds(dir string) ([]build, error) {
	folders, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	folders = slices.DeleteFunc(folders, func(e os.DirEntry) bool { return e.Type().IsRegular() })
	known := slices.Sorted(maps.Keys(platforms))
	if len(folders) == 0 {
		return nil, fmt.Errorf("%s has no folder for any of %v", dir, known)
	}
	var builds []build
	for _, folder := range folders {
		p, ok := platforms[folder.Name()]
		if !ok {
			return nil, fmt.Errorf("%s: there are no packages for %s, only for %v", dir, folder.Name(), known)
		}
		b := build{platform: p}
		for _, name := range []string{"stile", "stiled"} {
			if p.os == "win32" {
				name += ".exe"
			}
			text, err := os.ReadFile(filepath.Join(dir, folder.Name(), name))
			if err != nil {
				return nil, err
			}
			b.programs = append(b.programs, file{name, text, true})
		}
		builds = append(builds, b)
	}
	return builds, nil
}
