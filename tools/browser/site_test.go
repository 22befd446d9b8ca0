package browser

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"

	"github.com/stile-lock/stile/conformance/need"
)

const root = "../.."

// buildSite builds a manual of one page as make site does. It returns the site's directory,
// and what the build printed.
func buildSite(t *testing.T, page string) (site, printed string, err error) {
	t.Helper()
	python := need.InPath(t, "python3")
	install := exec.CommandContext(t.Context(), "bash", "-c", ". .ci/lib.sh; . .ci/tools.sh; tool_mdbook")
	install.Dir = root
	install.Env = append(os.Environ(), "MAKEFLAGS=")
	install.Stderr = t.Output()
	tool, err := install.Output()
	if err != nil {
		need.SkipOrFail(t, "mdBook could not be installed, which takes micromamba or Cargo: ", err)
	}
	mdbook := filepath.Join(strings.TrimSpace(string(tool)), "bin/mdbook")

	checkout := t.TempDir()
	for _, dir := range []string{"tools/site", "server/internal/serving/admin/page"} {
		ok(t, os.CopyFS(filepath.Join(checkout, dir), os.DirFS(filepath.Join(root, dir))))
	}
	ok(t, os.WriteFile(filepath.Join(checkout, "tools/site/SUMMARY.md"), []byte("[Page](../../README.md)\n"), 0o644))
	ok(t, os.WriteFile(filepath.Join(checkout, "README.md"), []byte(page), 0o644))
	removeChapterSettings(t, filepath.Join(checkout, "tools/site/book.toml"))
	build := exec.CommandContext(t.Context(), python, "tools/site/build.py", mdbook, "site")
	build.Dir = checkout
	output, err := build.CombinedOutput()
	return filepath.Join(checkout, "site"), string(output), err
}

// removeChapterSettings cuts off the last table of the settings, which names pages that a manual of one page lacks.
func removeChapterSettings(t *testing.T, file string) {
	t.Helper()
	const table = "[output.html.search.chapter]\n"
	settings, err := os.ReadFile(file)
	ok(t, err)
	before, _, _ := strings.Cut(string(settings), table)
	ok(t, os.WriteFile(file, []byte(before), 0o644))
}

func allowReadingTheClipboard(ctx context.Context, target *chromedp.Target) error {
	_, err := cdp.Call(ctx, target, browser.SetPermission, browser.SetPermissionParams{
		Permission: &browser.PermissionDescriptor{Name: "clipboard-read"},
		Setting:    browser.PermissionSettingGranted,
	})
	return err
}

// copyBlock clicks the copy button of a block, and returns what is then in the clipboard.
func copyBlock(p *tab, block string) string {
	p.t.Helper()
	button := block + " .clip-button"
	p.do(click(block)) // the button fades in under the mouse
	waitFor(p, `document.querySelector(`+strconv.Quote(button)+`).checkVisibility({visibilityProperty: true})`)
	p.do(click(button))
	p.shows(button, "Copied!")
	eval[bool](p, `window.copied = null, navigator.clipboard.readText().then(text => window.copied = text), true`)
	waitFor(p, `window.copied !== null`)
	return eval[string](p, `window.copied`)
}

func TestTheSiteCopiesOnlyCommands(t *testing.T) {
	t.Parallel()
	blocks := []struct{ language, text, copied string }{
		{"console", "$ stiled 2>log &\n$ echo \"<a>&amp;\"  # it's é\n<a>&amp;\n\n  it's $ 5\n$ kill $!", "stiled 2>log &\necho \"<a>&amp;\"  # it's é\nkill $!"},
		{"console", "$ stile lock a \\\n    -- date\noutput \\\nmore output", "stile lock a \\\n    -- date"},
		{"console", "$ cat <<'END'\n$ text\n\nEND\n$ true\noutput", "cat <<'END'\n$ text\n\nEND\ntrue"},
		{"console", "$ sh -c 'date\n  date' |\n  wc -l\n2", "sh -c 'date\n  date' |\n  wc -l"},
		{"console", "$ for i in 1 2; do\n  echo $i\ndone\n1\n2", "for i in 1 2; do\n  echo $i\ndone"},
		{"console", "no prompt\nat all", "no prompt\nat all\n"},
		{"text", "$ not a console\nblock", "$ not a console\nblock\n"},
	}
	var page strings.Builder
	for _, block := range blocks {
		fmt.Fprintf(&page, "```%s\n%s\n```\n\n", block.language, block.text)
	}
	site, printed, err := buildSite(t, page.String())
	if err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(site)))
	t.Cleanup(server.Close)

	p := open(t, newBrowser(t), server.Listener.Addr().String(), view(1280, 1400), chromedp.Func(allowReadingTheClipboard))
	for i, block := range blocks {
		copied := copyBlock(p, fmt.Sprintf("main pre:nth-of-type(%d)", i+1))
		if copied != block.copied {
			t.Errorf("the button of %q copied %q, want %q", block.text, copied, block.copied)
		}
	}
}

func TestTheSiteRefusesACommandWithoutAnEnd(t *testing.T) {
	t.Parallel()
	_, printed, err := buildSite(t, "```console\n$ echo it's\noutput\n```\n")
	if err == nil || !strings.Contains(printed, "index.html has a command that bash can't parse") || !strings.Contains(printed, "$ echo it's") {
		t.Errorf("the build ended with %v, and printed: %s", err, printed)
	}
}
