package cli

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/probe"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// appOf parses a command line as run does.
func appOf(args ...string) (*app, error) {
	var c CLI
	_, command, err := parseAnySpelling(&c, args)
	if err != nil {
		return nil, err
	}
	return &app{Globals: c.Globals, Streams: Streams{Err: io.Discard}, given: givenFlags(command)}, checkNoSecret(command)
}

func setVariables(t *testing.T, variables string) {
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func TestURLSettings(t *testing.T) {
	var vectors struct {
		Certificates map[string]string
		Settings     []struct {
			Name, Option     string
			Variables, Files map[string]string
			Refused          []string
			Result           *struct {
				Addresses, CA []string
				TLS           bool
				Secret        string
			}
		}
	}
	raw, err := os.ReadFile("../../../../../protocol/testdata/vectors/urls.json")
	must(t, err)
	must(t, json.Unmarshal(raw, &vectors))
	if len(vectors.Settings) == 0 {
		t.Fatal("no vectors")
	}
	for _, v := range vectors.Settings {
		t.Run(v.Name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for name, text := range v.Files {
				must(t, os.WriteFile(name, []byte(text), 0o600))
			}
			for name, value := range v.Variables {
				t.Setenv(name, value)
			}
			args := []string{"check"}
			if v.Option != "" {
				args = append(args, "--addrs", v.Option)
			}
			if strings.Contains(v.Option, "@") { // stile takes no secret in a flag
				v.Result, v.Refused = nil, []string{"--addrs"}
			}
			var got loaded
			a, err := appOf(args...)
			if err == nil {
				got = a.firstCredentials()
				err = got.err
			}
			if v.Result == nil {
				isUnnamed := func(name string) bool { return !strings.Contains(err.Error(), name) }
				if err == nil || slices.ContainsFunc(v.Refused, isUnnamed) || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("the error is %v; want one that names %q", err, v.Refused)
				}
				return
			}
			must(t, err)
			addrs := probe.Split(a.addrs())
			if !slices.Equal(addrs, v.Result.Addresses) || got.secret != v.Result.Secret || (got.tls != nil) != v.Result.TLS {
				t.Fatalf("addresses %q and %+v; want %+v", addrs, got, v.Result)
			}
			if len(v.Result.CA) == 0 {
				return
			}
			der, err := hex.DecodeString(vectors.Certificates[v.Result.CA[0]])
			must(t, err)
			ca, err := x509.ParseCertificate(der)
			must(t, err)
			pool := x509.NewCertPool()
			pool.AddCert(ca)
			if !got.tls.RootCAs.Equal(pool) {
				t.Errorf("the CAs are not %q", v.Result.CA)
			}
		})
	}
}

func TestAdminOfAURL(t *testing.T) {
	const operators = "STILE_URL=stiles://one:two@a,[::1]:7000 "
	for _, test := range []struct{ variables, flags, want string }{
		{operators, "", "a:5626,[::1]:7001 with two"},
		{"STILE_URL=stiles://one@a", "", "a:5626 with one"},
		{"STILE_ADDRS=stile://one@a", "", "a:5626 with one"},
		{operators + "STILE_ADMIN_ADDRS=b:1,c:1", "", "b:1,c:1 with two"},
		{operators + "STILE_ADMIN_ADDRS=b:1,c:1", "--admin c:1", "c:1 with two"},
		{operators, "--admin https://A:5626", "https://A:5626 with two"},
		{operators, "--admin a:5626,b:5626", "a:5626,b:5626 with none"},
		{operators, "--secret-file secret", "a:5626,[::1]:7001 with file"},
		{operators, "--admin-secret-file secret --admin b:1", "b:1 with file"},
		{operators, "--addrs a", "a:5626,[::1]:7001 with two"},
		{operators, "--addrs b", "different clusters"},
		{operators + "STILE_ADMIN_ADDRS=a:1", "--addrs b", "different clusters"},
		{operators, "--addrs b --admin b:1", "b:1 with none"},
		{operators, "--addrs stiles://b", "b:5626 with none"},
		{"STILE_ADMIN_ADDRS=a:1", "--addrs stiles://b", "different clusters"},
		{"STILE_URL=stile://a:65535", "", "set STILE_ADMIN_ADDRS"},
		{"STILE_URL=", "", "STILE_URL: it is set without a value"},
		{"STILE_URI=stiles://a", "", "belong in STILE_URL"},
		{"STILE_URL= STILE_ADMIN_ADDRS=a:1", "", "a:1 with none"},
		{operators + "STILE_ADDRS=a", "", "not those of STILE_URL"},
	} {
		t.Run(test.variables+" "+test.flags, func(t *testing.T) {
			t.Chdir(t.TempDir())
			must(t, os.WriteFile("secret", []byte("file"), 0o600))
			setVariables(t, test.variables)
			a, err := appOf(strings.Fields("status " + test.flags)...)
			must(t, err)
			api, err := a.admin()
			if err != nil {
				if !strings.Contains(err.Error(), test.want) {
					t.Errorf("%v; want %q", err, test.want)
				}
				return
			}
			if api.Secret == "" {
				api.Secret = "none"
			}
			if got := strings.Join(api.Addrs, ",") + " with " + api.Secret; got != test.want {
				t.Errorf("%s; want %s", got, test.want)
			}
		})
	}
}

func TestAMisplacedURLIsNotRepeated(t *testing.T) {
	lines := []string{
		"URL", "status URL", "check URL", "keys URL", "handoff URL", "accounts URL", "completion URL", "status --URL", "status -URL",
		"status --url=URL", "status --url URL", "status --url-file=URL", "status --tls=URL", "status --retry_for URL",
		"release k --token URL", "keys --limit URL", "bench --driver URL", "bench --json URL", "once k --every URL true",
		"lock URL", "lock URL k -- absent", "lock k URL -- true", "lock k --url=URL -- true", "lock k --value URL true", "lock k --leftover URL true",
	}
	for _, flag := range strings.Fields("addrs admin name retry-for secret-file admin-secret-file tls-ca tls-cert tls-key") {
		lines = append(lines, "status --"+flag+" URL", "lock k --"+flag+"=URL true")
	}
	for _, variable := range strings.Fields("ADMIN_ADDRS NAME RETRY_FOR SECRET_FILE ADMIN_SECRET_FILE TLS TLS_CA TLS_CERT TLS_KEY PLAINTEXT URL_FILE") {
		lines = append(lines, "STILE_"+variable+"=")
	}
	for _, line := range lines {
		for _, url := range []string{"stiles://hunter2@127.0.0.1:1", `"stiles:/hunter2=@127.0.0.1:1"`} {
			t.Run(line, func(t *testing.T) {
				t.Setenv("STILE_ADDRS", "127.0.0.1:1")
				args := strings.Fields(strings.ReplaceAll(line, "URL", url))
				if name, isVariable := strings.CutSuffix(line, "="); isVariable {
					t.Setenv(name, url)
					args = []string{"status"}
				}
				var said strings.Builder
				status := Run(args, Streams{Out: &said, Err: &said})
				if status < ExitFailure || strings.Contains(said.String(), "hunter2") {
					t.Errorf("status %d: %s", status, &said)
				}
			})
		}
	}
}

func TestAnAtSignMayStandElsewhere(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.WriteFile("job@1.service", []byte("sesame"), 0o600))
	const url = "stiles://a@b"
	for _, args := range [][]string{
		{"lock", url, "--also", url, "--name", "me@host", "--value", "me@host", "--secret-file", "job@1.service", "--", "echo", "--addrs", url},
		{"lock", "k", "-c", "STILE_URL=" + url + " job"},
		{"key-of", url},
		{"keys", "me@host"},
	} {
		_, err := appOf(args...)
		if err != nil {
			t.Errorf("%q: %v", args, err)
		}
	}
}

func TestErrorsNearAnAtSign(t *testing.T) {
	for line, want := range map[string]string{
		"lock k --secret-file /run/credentials/job@1.service/secret true":     "no such file",
		"lock stiles://hunter2@a?ca=" + strings.Repeat("x", 300) + " -- true": "looks like a URL",
	} {
		var said strings.Builder
		Run(append([]string{"--addrs", "127.0.0.1:1"}, strings.Fields(line)...), Streams{Out: &said, Err: &said})
		if !strings.Contains(said.String(), want) || strings.Contains(said.String(), "hunter2") {
			t.Errorf("%s: want %q in: %s", line, want, &said)
		}
	}
}
