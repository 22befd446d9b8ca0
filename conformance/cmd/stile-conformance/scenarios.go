package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// history lists what each version of the suite has changed, oldest first, so that its certificates can be verified
// without its feature files. A test appends to it.
//
//go:embed scenarios.json
var history []byte

// edition is the scenarios of one half in one version of the suite.
type edition struct {
	Suite    string `json:"suite"`
	Half     string `json:"half"`
	Features string `json:"features"`
	// Changes has the label of each scenario that differs from the half's edition before, and "" for a removed one.
	Changes map[string]string `json:"changes"`
}

// labels maps the id of a scenario to its profile, followed by any of the words must, optional and safe.
type labels map[string]string

func (l labels) apply(e edition) {
	for id, label := range e.Changes {
		l[id] = label
		if label == "" {
			delete(l, id)
		}
	}
}

func (l labels) known() map[string]report.Known {
	known := map[string]report.Known{}
	for id, label := range l {
		words := strings.Fields(label)
		known[id] = report.Known{
			Profile: words[0], Must: slices.Contains(words, "must"), Optional: slices.Contains(words, "optional"), Safe: slices.Contains(words, "safe"),
		}
	}
	return known
}

// currentLabels returns the scenarios of feature files, and their digest.
func currentLabels(files fs.FS) (labels, string, error) {
	list, err := suite.Scenarios(files)
	if err != nil {
		return nil, "", err
	}
	all := labels{}
	for _, s := range list {
		all[s.ID] = s.Profile
		if s.Must {
			all[s.ID] += " must"
		}
		if s.Conditional() {
			all[s.ID] += " optional"
		}
		if s.Has(report.Safe) {
			all[s.ID] += " safe"
		}
	}
	digest, err := suite.Digest(files)
	return all, digest, err
}

// labelsOf returns the scenarios of the suite that has issued a certificate, and their digest.
func labelsOf(cert *report.Certificate) (labels, string, error) {
	if cert.Suite == suite.CurrentVersion() {
		files, ok := halves()[cert.Half]
		if !ok {
			return nil, "", fmt.Errorf("the certificate is for a target of the unknown kind %q", cert.Half)
		}
		return currentLabels(files)
	}
	if !older(cert.Suite, suite.CurrentVersion()) {
		return nil, "", otherSuite(cert)
	}
	var editions []edition
	if err := json.Unmarshal(history, &editions); err != nil {
		return nil, "", err
	}
	all := labels{}
	for _, e := range editions {
		if e.Half != cert.Half {
			continue
		}
		all.apply(e)
		if e.Features == cert.Features {
			return all, e.Features, nil
		}
	}
	return nil, "", otherSuite(cert)
}
