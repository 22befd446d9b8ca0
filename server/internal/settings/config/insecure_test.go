package config

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
)

// stateDir is what a node needs beyond loopback.
const stateDir = "--state-dir=/var/lib/stile"

// exposures are the ways in which other machines reach a node, by the words that name them in an error.
var exposures = map[string][]string{
	"--listen :5625":            {"--listen=:5625"},
	"--listen 10.0.0.1:5625":    {"--listen=10.0.0.1:5625"},
	"--listen-forward :5628":    {"--listen-forward=:5628"},
	"--http [::]:5627":          {"--http=[::]:5627"},
	"--admin 0.0.0.0:5626":      {"--admin=0.0.0.0:5626"},
	"--advertise 10.0.0.1:5625": {"--advertise=10.0.0.1:5625", "--peers=10.0.0.1:5625,10.0.0.2:5625"},
}

func TestSecretsBeyondLoopbackNeedTLS(t *testing.T) {
	clean(t)
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"10.0.0.1"}, nil)
	secret := file(t, "open-sesame")
	for _, secrets := range []string{"--secret-file=" + secret, "--accounts-file=" + accountsDir(t)("accounts.yaml", billing)} {
		parse(t, secrets, "--listen-forward=[::1]:5628", "--http=127.0.0.1:5627")
		for name, exposure := range exposures {
			args := slices.Concat(exposure, []string{secrets, stateDir})
			refused(t, args, name+" is reachable", "--tls-cert", "--plaintext")
			withTLS := []string{"--tls-cert", cert, "--tls-key", key}
			if strings.HasPrefix(name, "--advertise") {
				withTLS = append(withTLS, "--tls-ca", ca.File)
			}
			for _, wayOut := range [][]string{{"--plaintext"}, {"--insecure"}, withTLS} {
				parse(t, slices.Concat(args, wayOut)...)
			}
		}
	}
	for _, flag := range []string{"--admin-secret-file", "--read-secret-file"} {
		refused(t, []string{"--admin=:5626", flag, secret, stateDir}, "--admin :5626", "--plaintext")
	}
	refused(t, []string{"--listen=:5625", "--plaintext", stateDir}, "neither a secret nor a certificate")
}

func TestNodeBeyondLoopbackNeedsAStateDir(t *testing.T) {
	clean(t)
	former, err := filepath.Abs("stile-state")
	if err != nil {
		t.Fatal(err)
	}
	for name, exposure := range exposures {
		refused(t, slices.Concat(exposure, []string{"--insecure"}), name+" is reachable", "--state-dir", former)
	}
	parse(t, "--listen=:5625", "--insecure", "--state-dir=stile-state")
	parse(t, "--listen=:5625", "--insecure", "--config", file(t, "state-dir: /var/lib/stile"))
	t.Setenv("STILE_STATE_DIR", "/var/lib/stile")
	parse(t, "--listen=:5625", "--insecure")
}

func TestAdminRequiresASecretIfClientsAuthenticate(t *testing.T) {
	clean(t)
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	secret := file(t, "open-sesame")
	withTLS := "--tls-cert=" + cert + " --tls-key=" + key
	mutual := withTLS + " --tls-client-ca=" + ca.File
	clients := "--secret-file=" + secret
	for args, want := range map[string]bool{
		"":                              false,
		withTLS:                         false,
		"--admin-secret-file=" + secret: false,
		clients:                         true,
		clients + " --insecure":         true,
		"--accounts-file=" + accountsDir(t)("accounts.yaml", billing): true,
		mutual:                                    true,
		mutual + " --admin-require-secret":        true,
		mutual + " --admin=:5626 " + stateDir:     true,
		clients + " --admin-require-secret=false": false,
		clients + " --config=" + file(t, "admin-require-secret: false"): false,
	} {
		c := parse(t, strings.Fields(args)...)
		if c.AdminRequireSecret != want || len(c.Warnings) > 0 {
			t.Errorf("%s: %t, with the warnings %q", args, c.AdminRequireSecret, c.Warnings)
		}
	}
	t.Setenv("STILE_ADMIN_REQUIRE_SECRET", "off")
	if parse(t, clients).AdminRequireSecret {
		t.Error("the variable is ignored")
	}
	refused(t, strings.Fields(mutual+" --admin=:5626 "+stateDir), "would need no secret")
}
