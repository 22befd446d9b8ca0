package documents

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/releases"
)

// userPages returns the pages that are written for users, with their blocks of code.
func userPages(t *testing.T) map[string]string {
	t.Helper()
	return sources(t, "README.md", ":(glob)docs/*.md", "client/*README.md", "server/deploy/*README*.md", "tools/vet/README.md")
}

// composedAddresses are the addresses that programs and charts don't spell out, so that no search finds them.
var composedAddresses = []string{
	// The chart and the plain manifests name these sections by their titles.
	"docs/kubernetes.md#changes-that-need-a-stop",
	"docs/kubernetes.md#without-helm",
	"server/deploy/helm/stile/README.md#without-helm",
	// The alerts name these pages by their files.
	"docs/cluster.md",
	"docs/security.md",
	// stilevet appends the name of an analyzer to the address of its page.
	"tools/vet/README.md#deadrelease",
	"tools/vet/README.md#lostlock",
	"tools/vet/README.md#unusedtoken",
}

// printedAddresses returns the addresses of the manual in the programs of a commit, or without one, of this checkout.
func printedAddresses(t *testing.T, commit ...string) []string {
	t.Helper()
	search := []string{"grep", "-IhoE", `/blob/main/[A-Za-z0-9/._-]+\.md(#[a-z0-9_-]+)?`}
	found := git(t, slices.Concat(search, commit, []string{"--", ":!*.md", ":!*_test.go"})...)
	addresses := strings.Fields(strings.ReplaceAll(found, "/blob/main/", ""))
	if len(addresses) < 4 {
		t.Errorf("only the addresses %q were found, but the test servers of four clients print one", addresses)
	}
	return addresses
}

// A page or a section may go, unless a program of the latest release, or of today, sends its users there.
func TestPrintedAddressesRemain(t *testing.T) {
	texts := documents(t)
	for _, address := range slices.Concat(composedAddresses, printedAddresses(t, releases.Latest()), printedAddresses(t)) {
		page, anchor, _ := strings.Cut(address, "#")
		if texts[page] == "" {
			t.Errorf("a program prints %s. Keep that page", address)
		} else if anchor != "" && !hasAnchor(texts[page], anchor) {
			t.Errorf(`a program prints %s. Put <a id="%s"></a> where that page has the subject`, address, anchor)
		}
	}
}

func TestUserPagesNameNoCommit(t *testing.T) {
	// Examples show ids and nonces that look like hashes, so only those of the history count.
	commits := "\n" + git(t, "rev-list", "HEAD")
	hex := regexp.MustCompile(`\b[0-9a-f]{7,40}\b`)
	for path, text := range userPages(t) {
		for _, word := range hex.FindAllString(text, -1) {
			if strings.ContainsAny(word, "abcdef") && strings.Contains(commits, "\n"+word) {
				t.Errorf("%s names the commit %s. Only CHANGELOG.md may name one", path, word)
			}
		}
	}
}

var fromRegistry = regexp.MustCompile(strings.Join([]string{
	`\b(pipx? install|uv add|uv tool install|uvx|p?npm (install|add|i)|yarn add|npx|cargo add)( [\w-]+)* ['"]?stile-(lock|server)`,
	`\bgo (get|install|run)( -\w+)* github\.com/stile-lock/`,
	`<groupId>io\.github\.stile-lock|["']io\.github\.stile-lock:`,
	`\bstile-lock = `,
	`ghcr\.io/stile-lock/`,
}, "|"))

var unpublished = regexp.MustCompile(`published|no\s+release\s+yet`)

// Until the first release, anyone could publish a package under one of Stile's names.
func TestPagesWarnOfRegistries(t *testing.T) {
	installing := 0
	for path, text := range userPages(t) {
		at := fromRegistry.FindStringIndex(text)
		if at == nil {
			continue
		}
		installing++
		before := text[:at[0]]
		explained := strings.Contains(before, "#until-the-first-release)") || hasAnchor(before, "until-the-first-release")
		if !unpublished.MatchString(before) || !explained {
			t.Errorf("%s has %q before it says that nothing is published, with a link to install.md#until-the-first-release",
				path, text[at[0]:at[1]])
		}
	}
	if installing < 6 {
		t.Errorf("only %d pages seem to install Stile, but install.md and the pages of five clients do", installing)
	}
}
