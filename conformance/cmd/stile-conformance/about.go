package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/features"
)

// halves are the feature files by the name of their half.
func halves() map[string]fs.FS {
	return map[string]fs.FS{"basic": features.Basic(), "server": features.Server(), "client": features.Client(), "cluster": features.Cluster()}
}

type listCommand struct {
	Half string `arg:"" optional:"" enum:"basic,server,client,cluster," default:"" help:"basic, server, client or cluster. Default: all."`
	Tags string `help:"Only scenarios with these tags: a comma means or, && means and, ~ means not."`
}

func (c *listCommand) Run() error {
	if err := suite.CheckTags(c.Tags); err != nil {
		return err
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer out.Flush()
	all := halves()
	for _, half := range []string{"basic", "server", "client", "cluster"} {
		if c.Half != "" && c.Half != half {
			continue
		}
		list, err := suite.Scenarios(all[half])
		if err != nil {
			return err
		}
		for _, s := range list {
			if !s.Selected(c.Tags) {
				continue
			}
			var tags []string
			for _, t := range s.Tags {
				if !strings.HasPrefix(s.ID, t) {
					tags = append(tags, "@"+t)
				}
			}
			fmt.Fprintf(out, "%s\t%s\t%s\n", s.ID, strings.Join(tags, " "), s.Name)
		}
	}
	return nil
}

// shownProblems limits the output: a certificate for other feature files may have
// a problem for each scenario.
const shownProblems = 10

type verifyCommand struct {
	Certificate string `arg:"" type:"existingfile" help:"The certificate. Exit code 0: it is valid and certifies a profile."`
}

func (c *verifyCommand) Run() error {
	text, err := os.ReadFile(c.Certificate)
	if err != nil {
		return err
	}
	cert, err := report.ParseCertificate(text)
	if err != nil {
		return err
	}
	scenarios, digest, err := labelsOf(cert)
	if err != nil {
		return err
	}
	known := scenarios.known()
	if problems := cert.Verify(digest, known); len(problems) > 0 {
		fmt.Printf("invalid: %s, issued %s\n", cert.Target, cert.Date.Format("2006-01-02"))
		for _, p := range problems[:min(len(problems), shownProblems)] {
			fmt.Println("  " + report.Printable(p))
		}
		if more := len(problems) - shownProblems; more > 0 {
			fmt.Printf("and %d more\n", more)
		}
		return verdict(report.NotConformant)
	}
	fmt.Printf("valid: %s, issued %s\n", cert.Target, cert.Date.Format("2006-01-02"))
	if cert.Suite != suite.CurrentVersion() {
		fmt.Printf("It is for the scenarios of the earlier suite %s.\n", report.Printable(cert.Suite))
	}
	if note := cert.SafetyNote(); note != "" {
		fmt.Println(note)
	}
	for _, id := range slices.Sorted(maps.Keys(cert.LeftOut)) {
		if known[id].Safe {
			fmt.Printf("  left out: %s, because %s\n", id, report.Printable(cert.LeftOut[id]))
		}
	}
	if len(cert.Passed()) == 0 {
		fmt.Println("It certifies no profile: some scenarios failed or were not judged, or not all were run.")
		return verdict(report.NotConformant)
	}
	fmt.Printf("profiles: %s\n", strings.Join(cert.Passed(), ","))
	fmt.Println("Certificates are not signed: to be sure, run the suite again.")
	return nil
}
