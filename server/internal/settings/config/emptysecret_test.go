package config

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAFileThatStaysEmptyRevokesASecret(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	synctest.Test(t, func(t *testing.T) {
		c := parse(t, "--accounts-file", write("accounts.yaml", billing))
		var warnings []string
		after := func(d time.Duration, accepted bool, problem string) {
			t.Helper()
			for range d / (5 * time.Second) {
				time.Sleep(5 * time.Second)
				for _, r := range c.ReloadChanged() {
					warnings = r.Warnings
				}
			}
			got := c.Accounts.BySecret([]byte("billing-secret")) != nil
			has := c.Accounts.Problem()
			if got != accepted || !strings.Contains(has, problem) || (has == "") != (problem == "") {
				t.Fatalf("the secret is accepted: %t, and the problem is %q; want %t and %q", got, has, accepted, problem)
			}
		}
		const advice = "to revoke them, leave an empty file there for a minute"

		path := write("billing", "")
		after(55*time.Second, true, advice)
		err := os.Remove(path)
		if err != nil {
			t.Fatal(err)
		}
		after(5*time.Minute, true, advice)

		write("billing", "\n")
		after(time.Minute, true, advice)
		after(10*time.Second, false, "")
		if len(warnings) != 1 || !strings.Contains(warnings[0], "stayed empty: billing") {
			t.Errorf("the warnings are %q", warnings)
		}
		c.Reload()
		after(time.Minute, false, "")

		write("billing", "billing-secret")
		after(10*time.Second, true, "")
	})
}
