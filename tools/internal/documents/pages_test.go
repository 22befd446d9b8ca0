package documents

import (
	"os"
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

// releasedPages returns the paths of the Markdown files of a release.
func releasedPages(t *testing.T, release string) []string {
	t.Helper()
	files := git(t, "ls-tree", "-r", "--name-only", release)
	pages := regexp.MustCompile(`(?m)^.+\.md$`).FindAllString(files, -1)
	if len(pages) < 20 {
		t.Fatalf("release %s has only the pages %q", release, pages)
	}
	return pages
}

// Released programs, alerts and packages link to these pages.
func TestReleasedPagesRemain(t *testing.T) {
	for _, release := range releases.Since("27520dbd") {
		for _, page := range releasedPages(t, release) {
			_, err := os.Stat(page)
			if err != nil {
				t.Errorf("a page of release %s is gone. Keep it, with a link to its new place: %v", release, err)
			}
		}
	}
}

// The site redirects such a page, and the browser keeps the anchor.
func TestMovedPageKeepsItsAnchors(t *testing.T) {
	texts := documents(t)
	released := git(t, "show", "1e919b17:docs/one-address.md")
	sections := regexp.MustCompile(`(?m)^## (.+)$`).FindAllStringSubmatch(released, -1)
	if len(sections) == 0 {
		t.Fatal("the released page has no sections")
	}
	for _, section := range sections {
		for _, page := range []string{"docs/one-address.md", "docs/proxies.md"} {
			if !hasAnchor(texts[page], anchorOf(section[1])) {
				t.Errorf("%s has no anchor for the released section %q", page, section[1])
			}
		}
	}
}

// printedAddresses are the sections of the manual to which released programs, charts and packages send their users.
var printedAddresses = []string{
	"docs/install.md#until-the-first-release",
	// The chart and the plain manifests name these two by their titles.
	"docs/kubernetes.md#changes-that-need-a-stop",
	"docs/kubernetes.md#without-helm",
	"server/deploy/helm/stile/README.md#without-helm",
	// stilevet appends the name of an analyzer to the address of its page.
	"tools/vet/README.md#deadrelease",
	"tools/vet/README.md#lostlock",
	"tools/vet/README.md#unusedtoken",
}

func TestPrintedAddressesRemain(t *testing.T) {
	texts := documents(t)
	for _, address := range printedAddresses {
		page, anchor, _ := strings.Cut(address, "#")
		if !hasAnchor(texts[page], anchor) {
			t.Errorf(`a release prints %s. Put <a id="%s"></a> where that page has the subject`, address, anchor)
		}
	}
}

// What today's programs print must remain too, once they are released.
func TestPrintedAddressesAreListed(t *testing.T) {
	printed := regexp.MustCompile(`/blob/main/(\S+\.md#[\w-]+)`)
	found := 0
	for path, text := range sources(t, ".", ":!*.md", ":!*_test.go") {
		for _, m := range printed.FindAllStringSubmatch(text, -1) {
			found++
			if !slices.Contains(printedAddresses, m[1]) {
				t.Errorf("%s prints %s. Add that address to printedAddresses", path, m[1])
			}
		}
	}
	if found < 4 {
		t.Errorf("only %d addresses were found, but the test servers of four clients print one", found)
	}
}

func TestUserPagesNameNoCommit(t *testing.T) {
	// Examples show ids and nonces that look like hashes, so only those of the history count.
	commits := "\n" + git(t, "rev-list", "HEAD")
	hex := regexp.MustCompile(`\b[0-9a-f]{7,40}\b`)
	for path, text := range userPages(t) {
		if path == olderReleases {
			continue
		}
		for _, word := range hex.FindAllString(text, -1) {
			if strings.ContainsAny(word, "abcdef") && strings.Contains(commits, "\n"+word) {
				t.Errorf("%s names the commit %s. Move that to docs/older-releases.md", path, word)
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
