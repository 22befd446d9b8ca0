package report

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// Certificate records the profiles that a target passed, and each result.
type Certificate struct {
	Format   int       `json:"certificate"` // 1
	Suite    string    `json:"suite"`
	Half     string    `json:"half"`
	Target   Certified `json:"target"`
	Date     time.Time `json:"date"`
	Seed     int64     `json:"seed"`
	Features string    `json:"features"` // digest of the feature files
	// Safety is "passed", "failed" or "not checked" for a client or a cluster: see Safe.
	Safety string `json:"safety,omitempty"`
	// CheckByHand lists what a safe client, server or cluster must do beyond its scenarios.
	CheckByHand []string  `json:"check_by_hand,omitempty"`
	Profiles    []Profile `json:"profiles"`
	Results     []Result  `json:"results"`
	// LeftOut are scenarios of these profiles that do not apply.
	LeftOut map[string]string `json:"left_out,omitempty"`
	// NotTried are the profiles that were not judged, with the numbers of their
	// scenarios.
	NotTried map[string]int `json:"not_tried,omitempty"`
}

// Certified describes the target. Software comes from the user, because servers
// don't report it.
type Certified struct {
	Name     string   `json:"name"`
	Software string   `json:"software,omitempty"`
	Hello    string   `json:"hello,omitempty"`
	Profiles []string `json:"profiles,omitempty"` // the profiles that the target lists
}

// String is the target in a line.
func (c Certified) String() string {
	text := c.Name
	if c.Software != "" {
		text = c.Software + " at " + c.Name
	}
	if c.Hello != "" {
		text += ", " + c.Hello
	}
	return Printable(text)
}

// Profile sums up the scenarios of one profile. It passes only if all its @must
// scenarios pass. Known failures and scenarios that were not judged prevent that;
// @should scenarios don't.
type Profile struct {
	Name   string `json:"name"`
	Passed bool   `json:"passed"`
	Must   Counts `json:"must"`
	Should Counts `json:"should"`
}

// Counts is how many scenarios have which outcome.
type Counts struct {
	Passed    int `json:"passed"`
	Failed    int `json:"failed"`
	NotJudged int `json:"not_judged"`
}

// Result is the result of one scenario.
type Result struct {
	ID      string  `json:"id"`
	Profile string  `json:"profile"`
	Must    bool    `json:"must"`
	Safe    bool    `json:"safe,omitempty"` // it belongs to the profile Safe, too
	Outcome Outcome `json:"outcome"`
	Text    string  `json:"text,omitempty"` // why it did not pass
}

// NewCertificate makes the certificate of a run. A run of chosen scenarios
// certifies nothing: all its profiles are then not passed.
func NewCertificate(run *Run) *Certificate {
	c := &Certificate{
		Format: 1, Suite: run.Suite, Half: run.Half, Target: Certified{run.Target.Name, run.Target.Software, run.Target.Hello, run.Target.Profiles},
		Date: run.Started.UTC().Truncate(time.Second), Seed: run.Seed, Features: run.Digest, LeftOut: run.LeftOut, NotTried: run.NotTried,
	}
	for _, s := range run.Scenarios {
		r := Result{ID: s.ID, Profile: s.Profile, Must: s.Must, Safe: slices.Contains(s.Tags, Safe), Outcome: s.Outcome, Text: s.Reason}
		if s.Failure != nil {
			r.Text = s.Failure.Error()
		}
		c.Results = append(c.Results, r)
	}
	for _, name := range run.Profiles {
		if !canCertify(run.Half, name) {
			continue
		}
		p := sum(name, c.Results)
		p.Passed = p.Passed && run.Complete && !run.Interrupted
		c.Profiles = append(c.Profiles, p)
	}
	c.Safety = string(c.safety())
	c.CheckByHand = c.byHand()
	return c
}

// canCertify reports whether a half of the suite checks all of a profile. Of the profiles of a single server, a cluster's run
// checks only the few rules about redirects and failovers.
func canCertify(half, profile string) bool {
	return half != "cluster" || slices.Contains([]string{"cluster", "quorum", Safe}, profile)
}

// belongs reports whether a scenario counts for the profile of that name.
func belongs(name, profile string, safe bool) bool { return profile == name || safe && name == Safe }

func sum(name string, results []Result) Profile {
	p := Profile{Name: name}
	for _, r := range results {
		if !belongs(name, r.Profile, r.Safe) {
			continue
		}
		counts := &p.Should
		if r.Must {
			counts = &p.Must
		}
		switch r.Outcome {
		case Passed:
			counts.Passed++
		case NotJudged:
			counts.NotJudged++
		default:
			counts.Failed++
		}
	}
	p.Passed = p.Must.Passed > 0 && p.Must.Failed == 0 && p.Must.NotJudged == 0
	return p
}

// Passed lists the profiles that passed.
func (c *Certificate) Passed() (names []string) {
	for _, p := range c.Profiles {
		if p.Passed {
			names = append(names, p.Name)
		}
	}
	return names
}

// WriteCertificate writes the certificate of a run as JSON.
func WriteCertificate(w io.Writer, run *Run) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	return out.Encode(NewCertificate(run))
}

// ParseCertificate parses a certificate.
func ParseCertificate(text []byte) (*Certificate, error) {
	c := &Certificate{}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, fmt.Errorf("this is not a certificate: %w", err)
	}
	if c.Format != 1 {
		return nil, fmt.Errorf("unknown certificate format: \"certificate\" is %d", c.Format)
	}
	return c, nil
}

// Known is what the suite knows of one of its scenarios.
type Known struct {
	Profile string
	Must    bool
	// Optional: it does not apply to every target, and may be left out.
	Optional bool
	// Safe: it belongs to the profile Safe, too.
	Safe bool
}

// Verify returns the inconsistencies of the certificate: a wrong digest, unknown
// or mislabelled scenarios, required scenarios that were left out, and profiles
// that don't match their results.
func (c *Certificate) Verify(digest string, known map[string]Known) (problems []string) {
	complain := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if c.Features != digest {
		complain("the feature files differ: the certificate names %s, this suite has %s", c.Features, digest)
	}
	if c.Safety != "" && c.Safety != string(c.safety()) {
		complain("safety is marked as %q, but the results say %q", c.Safety, c.safety())
	}
	seen := map[string]bool{}
	for _, r := range c.Results {
		k, ok := known[r.ID]
		switch {
		case !ok:
			complain("%s: there is no such scenario", r.ID)
		case k.Profile != r.Profile || k.Must != r.Must || k.Safe != r.Safe:
			complain("%s: the certificate has the wrong profile or level (must, should)", r.ID)
		case seen[r.ID]:
			complain("%s: it has two results", r.ID)
		}
		seen[r.ID] = true
	}
	for _, id := range slices.Sorted(maps.Keys(c.LeftOut)) {
		if !known[id].Optional {
			complain("%s: the certificate leaves it out, but it doesn't exist or applies to every target", id)
		}
	}
	// The suites without the profile Safe for clusters listed every profile of which they had run a scenario.
	hasSafe := slices.ContainsFunc(slices.Collect(maps.Values(known)), func(k Known) bool { return k.Safe })
	for _, p := range c.Profiles {
		if hasSafe && !canCertify(c.Half, p.Name) {
			complain("profile %s: the scenarios for a cluster can't certify it", p.Name)
		}
		s := sum(p.Name, c.Results)
		if p.Must != s.Must || p.Should != s.Should {
			complain("profile %s: its counts don't match the results", p.Name)
		}
		if !p.Passed {
			continue
		}
		if !s.Passed {
			complain("profile %s is marked as passed, but its results say otherwise", p.Name)
		}
		for _, id := range slices.Sorted(maps.Keys(known)) {
			if belongs(p.Name, known[id].Profile, known[id].Safe) && !seen[id] && c.LeftOut[id] == "" {
				complain("profile %s is marked as passed, but has no result for %s", p.Name, id)
			}
		}
	}
	return problems
}

// Badge writes a small picture for a README: what was certified, and the
// profiles that passed.
func Badge(w io.Writer, run *Run) error {
	c := NewCertificate(run)
	left, right, colour := "stile "+run.Half, strings.Join(c.Passed(), " · "), "#2e7d32"
	switch {
	case c.safety() == safetyFailed:
		right, colour = "not safe", "#b3261e"
	case right == "":
		right, colour = "not certified", "#b3261e"
	case c.safety() == safetyUnchecked:
		right, colour = right+" · safety not checked", "#8a5a00"
	}
	software := ""
	if run.Target.Software != "" {
		software = html.EscapeString(Printable(run.Target.Software)) + ", "
	}
	// At size 11, the average letter of these fonts is narrower than 6.6 pixels.
	lw, rw := int(6.6*float64(len(left)))+14, int(6.6*float64(len([]rune(right))))+14
	_, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="20" role="img" aria-label="%[2]s: %[3]s">
<title>%[2]s: %[3]s (%[11]ssuite %[8]s, %[9]s)</title>
<clipPath id="r"><rect width="%[1]d" height="20" rx="3"/></clipPath>
<g clip-path="url(#r)"><rect width="%[4]d" height="20" fill="#444"/><rect x="%[4]d" width="%[5]d" height="20" fill="%[6]s"/></g>
<g fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11" text-anchor="middle">
<text x="%[7]d" y="14">%[2]s</text><text x="%[10]d" y="14">%[3]s</text></g>
</svg>
`, lw+rw, left, right, lw, rw, colour, lw/2, run.Suite, run.Started.UTC().Format("2006-01-02"), lw+rw/2, software)
	return err
}
