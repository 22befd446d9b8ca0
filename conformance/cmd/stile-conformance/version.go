package main

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// The linker sets these, except in builds by go install.
var release, commit string

// version returns the versions of the build and the suite. Certificates name the
// suite's.
func version() string {
	v, rev := cmp.Or(release, "devel"), commit
	if info, ok := debug.ReadBuildInfo(); ok {
		if release == "" && info.Main.Version != "" && info.Main.Version != "(devel)" {
			v = info.Main.Version
		}
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && rev == "" {
				rev = s.Value[:min(12, len(s.Value))]
			}
		}
	}
	if rev != "" {
		rev = ", commit " + rev
	}
	return fmt.Sprintf("stile-conformance %s (suite %s%s)", v, suite.CurrentVersion(), rev)
}

// older reports whether a version of the suite is before another. Both must be three numbers.
func older(a, b string) bool {
	var n [2][3]int
	for i, v := range []string{a, b} {
		if _, err := fmt.Sscanf(v, "%d.%d.%d", &n[i][0], &n[i][1], &n[i][2]); err != nil {
			return false
		}
	}
	return slices.Compare(n[0][:], n[1][:]) < 0
}

// otherSuite explains why this suite can't judge a certificate.
func otherSuite(cert *report.Certificate) error {
	which := "an unknown"
	if older(cert.Suite, suite.CurrentVersion()) {
		which = "an older"
	} else if older(suite.CurrentVersion(), cert.Suite) {
		which = "a newer"
	}
	return fmt.Errorf("the certificate is from %s suite, %s, and this is suite %s: verify it with the program that issued it, or certify the target again",
		which, report.Printable(cert.Suite), suite.CurrentVersion())
}
