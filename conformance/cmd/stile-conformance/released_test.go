package main

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/releases"
	"github.com/stile-lock/stile/conformance/suite"
)

// digests has the feature files of each version of the suite. Entries never change. The version
// 1.0.0 has none, because two releases with different scenarios used it.
var digests = map[string]string{
	"1.1.0":  "c025c18d32a8adf0fab850340023e99adc05c51f3368ed519b3941bf8e21bddb",
	"1.2.0":  "8d068d43d7ff54d39bc8a37672d5a59b0e22ce838731d6bd20ba0da8dbe55e7c",
	"1.3.0":  "f30ea628d97fb68bc5034f25d05a1ba065a9be55a6b1d6901cb9e2382b2f4b5b",
	"1.4.0":  "10b46632b7f2b4897bef8aed3fe2f4935cadebe132b733968148747966d8d924",
	"1.5.0":  "14fdae956c7e67edd6c60cd88a8ec89218fc027a753804bd6c36cc292ffba5d8",
	"1.6.0":  "93e4c479bc3f7212de883a3e1a1e48ce3b6be982213617d93a1b1c9ee48ea2e5",
	"1.7.0":  "ac9bcad3086072290b46e93eb50b2b071d74bc0509cbcef5f078773293298fc9",
	"1.8.0":  "86fd4ba1b02f446a3c5f7fb6cccae890e14c034e060d3811e0653ae288cef0a9",
	"1.9.0":  "3c4735c7af126f803d4af6288570839751e71f808338a7dde624a96834b10926",
	"1.10.0": "2f574c0780ed73fe1d82b34f59e2adf73013df8e632060b218b6a0b088f5dff5",
	"1.11.0": "d13a269d82ca2e814ecdbe94b00e5661a038bca207451798768b6a695727a167",
	"1.12.0": "c4c6189b9ac768b572437219d037902e9b109f2fa4d2cf511f56829d5c4075e0",
	"1.13.0": "31ea6f77a29dfac911e096ad7670927e2ce2dc0b53995c459b6b3f59cd4c7f64",
	"1.14.0": "85480ae549f94c75444d5a8794bcaa0b3c57d2d33844acfb2a85483fd636450e",
	"1.15.0": "a006e3adc1d18fdeedcafbec84e14b153570820a06c4eac806dd523783ed4b07",
	"1.16.0": "df25914815f229f66a594c5a203187b87b485a42734c09ca1c7e6b0f290fce3f",
	"1.17.0": "e2f31256acc42766f08e279117df8f465d56e3c274a12ffcf8269016b3d9143d",
}

func TestChangedScenariosHaveANewVersion(t *testing.T) {
	all, h := halves(), sha256.New()
	for _, half := range slices.Sorted(maps.Keys(all)) {
		digest, err := suite.Digest(all[half])
		if err != nil {
			t.Fatal(err)
		}
		h.Write([]byte(half + " " + digest + "\n"))
	}
	if got := fmt.Sprintf("%x", h.Sum(nil)); got != digests[suite.CurrentVersion()] {
		t.Errorf("the feature files are not those of suite %s: raise suite.CurrentVersion, and add it to digests with %q", suite.CurrentVersion(), got)
	}
	for v := range digests {
		if older(suite.CurrentVersion(), v) {
			t.Errorf("suite.CurrentVersion is %s, which is before %s", suite.CurrentVersion(), v)
		}
	}
}

// The certificates in testdata were made by the released programs, which conformance/releases/record.py runs.
func TestCertificatesOfOtherSuites(t *testing.T) {
	type verification struct {
		file, old, new string
		code           int
		says           string
	}
	cases := []verification{
		{"37bce33", "", "", 1, "earlier suite 1.0.0.\nIt certifies no profile"},
		{"37bce33", "1.0.0", "99.0.0", 2, "from a newer suite"},
		{"37bce33", "1.0.0", suite.CurrentVersion(), 1, "invalid: "},
		{"37bce33", "1.0.0", "one", 2, "unknown suite"},
		{"37bce33", "sha256:", "sha256:0", 2, "from an older suite"},
		{"aa8c2a8", "", "", 0, "earlier suite 1.0.0.\nprofiles: core"},
		{"7eae1296-client", `"name": "hello"`, `"name": "safe"`, 1, "invalid: "},
		{"7eae1296-client", `"C-10.2-hello-first"`, `"C-13.31-held"`, 1, "C-13.31-held: there is no such scenario"},
	}
	for _, commit := range releases.Since("7eae1296") {
		cases = append(cases, verification{file: commit + "-basic", says: "Safety was NOT checked"})
		cases = append(cases, verification{file: commit + "-client", says: "Safety was NOT checked"})
		cases = append(cases, verification{file: commit + "-cluster", says: "Safety was NOT checked, so this cluster"})
	}
	for _, c := range cases {
		text, err := os.ReadFile("testdata/certificate-" + c.file + ".json")
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "certificate.json")
		if err := os.WriteFile(file, []byte(strings.Replace(string(text), c.old, c.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, code := program(t, "verify", file); code != c.code || !strings.Contains(out, c.says) || code != 1 && strings.Contains(out, "invalid") {
			t.Errorf("%+v: exit %d:\n%s", c, code, out)
		}
	}
}
