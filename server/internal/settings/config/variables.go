package config

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/core/spelling"
)

// ofClients are variables that only Stile's clients use.
var ofClients = []string{"STILE_ADDRS", "STILE_URL", "STILE_URL_FILE", "STILE_ADMIN_ADDRS", "STILE_KEY", "STILE_TOKEN", "STILE_TOKENS", "STILE_NAME", "STILE_RETRY_FOR", "STILE_TLS"}

// sharedWithClients are variables of nodes that clients use too.
var sharedWithClients = []string{"STILE_SECRET_FILE", "STILE_ADMIN_SECRET_FILE", "STILE_TLS_CERT", "STILE_TLS_KEY", "STILE_TLS_CA", "STILE_PLAINTEXT"}

// ofKubernetes matches the variables that Kubernetes sets in each pod for a Service whose name
// is stile or stiled, or begins with one of these words.
var ofKubernetes = regexp.MustCompile(`^STILED?(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// setByKubernetes tells a Service's variables from a user's. Both may have the name STILE_PORT,
// but Kubernetes gives it a value like tcp://10.0.0.1:5625.
func setByKubernetes(name, value string) bool {
	ambiguous := strings.HasSuffix(name, "_PORT") && !strings.HasSuffix(name, "_SERVICE_PORT") && !strings.Contains(name, "_PORT_")
	return ofKubernetes.MatchString(name) && (!ambiguous || strings.Contains(value, "://"))
}

func variableOf(setting string) string {
	return "STILE_" + strings.ToUpper(strings.ReplaceAll(setting, "-", "_"))
}

// suggestVariable returns the setting, of a node or of clients, that a variable means. name has no prefix.
func suggestVariable(app *kong.Application, name string) suggestion {
	var known []string
	for _, flag := range app.Flags {
		if len(flag.Envs) > 0 {
			known = append(known, flag.Name)
		}
	}
	for _, variable := range ofClients {
		known = append(known, strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "STILE_"), "_", "-")))
	}
	meant := suggest(name, known)
	if slices.Contains(ofClients, variableOf(meant.setting)) {
		meant.note = "It is a variable of clients, which stiled ignores"
	}
	return meant
}

func isSetting(app *kong.Application, variable string) bool {
	return slices.ContainsFunc(app.Flags, func(f *kong.Flag) bool { return slices.Contains(f.Envs, variable) })
}

// checkEnviron refuses unknown STILE_… variables: a typo would otherwise go unnoticed.
func checkEnviron(app *kong.Application, environ []string) error {
	for _, kv := range environ {
		name, _, _ := strings.Cut(kv, "=")
		rest, ours := strings.CutPrefix(name, "STILE_")
		if !ours || isSetting(app, name) || slices.Contains(ofClients, name) || ofKubernetes.MatchString(name) {
			continue
		}
		meant := suggestVariable(app, rest)
		return fmt.Errorf("the environment has %s, but there is no such setting%s", name, meant.question(variableOf(meant.setting)))
	}
	return nil
}

// prefixLike matches the prefix of a variable that may be meant for a node.
var prefixLike = regexp.MustCompile(`^(?i)stiled?[_-]`)

// ignoredVariables returns warnings about variables that look like settings of a node, and are none.
func (c *Config) ignoredVariables(ctx *kong.Context, environ []string) (warnings []string) {
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if name == "STILE_TLS" && c.TLSCert == "" && spelling.IsOn(value) {
			warnings = append(warnings, "STILE_TLS in the environment is for clients, and this node does not use TLS: give --tls-cert and --tls-key")
		}
		prefix := prefixLike.FindString(name)
		if prefix == "" || setByKubernetes(name, value) {
			continue
		}
		meant := suggestVariable(ctx.Model, name[len(prefix):])
		variable := variableOf(meant.setting)
		// A script may pass its own variable on, as in --listen :$STILE_PORT.
		_, alsoSet := os.LookupEnv(variable)
		if alsoSet || !isSetting(ctx.Model, variable) || onCommandLine(ctx, meant.setting) {
			continue
		}
		warning := fmt.Sprintf("%s in the environment is ignored: the setting is %s", name, variable)
		if meant.note != "" {
			warning += ". " + meant.note
		}
		warnings = append(warnings, warning)
	}
	return warnings
}

func onCommandLine(ctx *kong.Context, name string) bool {
	return slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == name && !p.Resolved })
}
