// Checkbreaks fails unless a changelog has the upgrade step of each break that .ci/api has found.
//
//	checkbreaks CHANGELOG BREAKS
//
// Each line of the file BREAKS has the form "NAME: CHANGE".
package main

import (
	"log"
	"os"
	"strings"

	"github.com/stile-lock/stile/conformance/releases"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: checkbreaks CHANGELOG BREAKS")
	}
	var breaks []releases.Break
	for line := range strings.Lines(read(os.Args[2])) {
		name, change, _ := strings.Cut(strings.TrimSpace(line), ": ")
		breaks = append(breaks, releases.Break{Name: name, Change: change})
	}
	err := releases.CheckBreaks(read(os.Args[1]), breaks)
	if err != nil {
		log.Fatal(err)
	}
}

func read(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		log.Fatal(err)
	}
	return string(text)
}
