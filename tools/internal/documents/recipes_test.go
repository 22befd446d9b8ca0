package documents

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A choice names the only block of a page that has the phrase.
type choice struct{ page, phrase string }

// excused has the recipes for which no test calls recipe, each with the reason.
var excused = map[choice]string{
	{"client/java/README.md", "exclusiveContent"}:         "it needs Gradle",
	{"docs/conformance.md", "// stile_test.go"}:           ".ci/installs runs it",
	{"docs/kubernetes.md", "[stile, lock, report,"}:       "it needs Kubernetes; TestKubernetesGuidePod compares it with the chart",
	{"docs/kubernetes.md", "[stile, lead, scheduler,"}:    "it needs Kubernetes; TestKubernetesGuideDeployment compares it with the chart",
	{"docs/leader-election.md", "ExecStart="}:             "it needs a running systemd",
	{"server/deploy/helm/stile/README.md", "stile lock "}: "it needs Kubernetes",
}

// A block is a fenced block of a page. The first one has the number 1.
type block struct {
	page, language, text string
	number, line         int
	indented             bool
}

var (
	anyBlock = regexp.MustCompile("(?ms)^( *)```(\\S*)\n(.*?)^ *```$")
	// A block in any other language is a program, and counts as a recipe whatever it calls.
	noProgram = regexp.MustCompile(`^(|text|console|sh|bash|ini|properties|yaml|json|xml|sql|dockerfile|nginx|haproxy|gherkin)$`)
	takesLock = regexp.MustCompile(`\bstile"?,? "?(lock|once|lead|acquire)\b|/v1/locks\b`)
	synopsis  = regexp.MustCompile(`^stile \w+ KEY( .*)?\n$`)

	recipeCall = regexp.MustCompile(`\brecipe\(\s*(?:t,\s*)?"([^"]+\.md)",\s*"([^"]+)",?\s*\)`)
	savedFile  = regexp.MustCompile(`^(#|//|--) [\w-]+\.\w+[:\n]`)
)

func blocksOf(page, text string) []block {
	var blocks []block
	for i, at := range anyBlock.FindAllStringSubmatchIndex(text, -1) {
		blocks = append(blocks, block{
			page:     page,
			language: text[at[4]:at[5]],
			text:     text[at[6]:at[7]],
			number:   i + 1,
			line:     strings.Count(text[:at[0]], "\n") + 1,
			indented: at[3] > at[2],
		})
	}
	return blocks
}

func (b block) isRecipe() bool {
	if synopsis.MatchString(b.text) {
		return false
	}
	return !noProgram.MatchString(b.language) || takesLock.MatchString(b.text)
}

// runsWithItsPage reports whether a test finds the block without being told of it.
func (b block) runsWithItsPage(t *testing.T) bool {
	t.Helper()
	inTranscript := !b.indented && (b.language == "console" || savedFile.MatchString(b.text))
	if inTranscript && strings.Contains(read(t, "tools/internal/manual/manual_linux_test.go"), "\t\""+b.page+"\",\n") {
		return true
	}
	inQuickStart := b.number == 2 || b.number == 3
	return inQuickStart && strings.Contains(read(t, ".ci/openings.sh"), "  run_program_and_test "+b.page+" ")
}

// chosenByTests returns the arguments of all calls of a function recipe.
func chosenByTests(t *testing.T) []choice {
	t.Helper()
	var choices []choice
	for path := range strings.Lines(git(t, "grep", "-lw", "recipe", "--", ":!*.md")) {
		for _, call := range recipeCall.FindAllStringSubmatch(read(t, strings.TrimSpace(path)), -1) {
			choices = append(choices, choice{call[1], call[2]})
		}
	}
	return choices
}

// People copy a recipe word for word, so a test must have run it.
func TestNoRecipeEscapes(t *testing.T) {
	var blocks []block
	for page, text := range userPages(t) {
		blocks = append(blocks, blocksOf(page, text)...)
	}
	find := func(c choice) block {
		found := slices.DeleteFunc(slices.Clone(blocks), func(b block) bool {
			return b.page != c.page || !strings.Contains(b.text, c.phrase)
		})
		if len(found) != 1 {
			t.Errorf("%s has %d blocks with %q, which must name exactly one", c.page, len(found), c.phrase)
			return block{}
		}
		return found[0]
	}
	covered := make(map[block]bool)
	for _, c := range chosenByTests(t) {
		covered[find(c)] = true
	}
	for c := range excused {
		b := find(c)
		if covered[b] || !b.isRecipe() || b.runsWithItsPage(t) {
			t.Errorf("the block of %s with %q needs no excuse. Remove it from the list excused", c.page, c.phrase)
		}
		covered[b] = true
	}
	for _, b := range blocks {
		if b.isRecipe() && !covered[b] && !b.runsWithItsPage(t) {
			t.Errorf("%s:%d: no test runs this block. See \"The manual\" in docs/internals/testing.md", b.page, b.line)
		}
	}
}
