package cli

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// OfServers lists the variables of stiled, which may share an environment with
// stile. They cause no warning.
var OfServers = []string{
	"STILE_CONFIG", "STILE_LISTEN", "STILE_LISTEN_FORWARD", "STILE_ADVERTISE", "STILE_ADMIN", "STILE_STATE_DIR",
	"STILE_DEFAULT_LEASE", "STILE_MAX_LEASE", "STILE_REATTACH_GRACE", "STILE_STOP_TIMEOUT", "STILE_HELLO_TIMEOUT", "STILE_IDLE_TIMEOUT",
	"STILE_PEERS", "STILE_REPLICATION", "STILE_FAILBACK_DELAY", "STILE_HEARTBEAT", "STILE_FAILURE_TIMEOUT", "STILE_STARTUP_TIMEOUT",
	"STILE_MAX_CONNECTIONS", "STILE_MAX_CLUSTER_VERSION", "STILE_MAX_HELD", "STILE_MAX_WAITERS", "STILE_MAX_WAITERS_PER_KEY", "STILE_MAX_WATCHERS", "STILE_HTTP", "STILE_ACCOUNTS_FILE", "STILE_AUDIT_LOG", "STILE_AUDIT_PREFIXES", "STILE_HISTORY", "STILE_MAX_UNANSWERED", "STILE_MAX_CONNECTIONS_PER_ADDRESS", "STILE_MAX_WRONG_SECRETS", "STILE_PROXY_PROTOCOL",
	"STILE_SECRET_FILE", "STILE_PLAINTEXT", "STILE_INSECURE", "STILE_TLS_CERT", "STILE_TLS_KEY", "STILE_TLS_CLIENT_CA", "STILE_TLS_CA", "STILE_HANDSHAKE_TIMEOUT",
	"STILE_ADMIN_SECRET_FILE", "STILE_READ_SECRET_FILE", "STILE_CLUSTER_SECRET_FILE",
	"STILE_HTTP_TRUSTED_PROXIES", "STILE_ADMIN_REQUIRE_SECRET", "STILE_LOG_LEVEL", "STILE_LOG_FORMAT",
}

// ofKubernetes matches the variables that Kubernetes sets for a service named
// stile.
var ofKubernetes = lazy.Regexp(`^STILE(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// checkEnviron refuses a STILE_… variable that was plainly meant for stile, because a
// typo could send a command to the wrong servers. Any other unknown variable may
// belong to a newer stiled, and only causes a warning.
func checkEnviron(app *kong.Application, environ []string, stderr io.Writer) error {
	mine := variablesOf(app)
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if !strings.HasPrefix(name, "STILE_") || slices.Contains(OfServers, name) {
			continue
		}
		if name == urlVariable || name == urlFileVariable {
			continue
		}
		if !slices.Contains(mine, name) { // app may have only one command
			app = allCommands()
			mine = variablesOf(app)
		}
		if slices.Contains(mine, name) || ofKubernetes().MatchString(name) {
			if warning := warningAboutValue(name, value); warning != "" {
				fmt.Fprintf(stderr, "stile: warning: %s\n", warning)
			}
			continue
		}
		for _, n := range append([]*kong.Node{app.Node}, app.Children...) {
			for _, f := range n.Flags {
				if "STILE_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")) == name {
					return fmt.Errorf("the environment has %s, but there is no variable for --%s: unset it, and give the flag", name, f.Name)
				}
			}
		}
		if slices.ContainsFunc(mine, func(known string) bool { return isTypoOf(name, known) }) {
			return fmt.Errorf("the environment has %s, but there is no such setting%s", shown.Text(name), didYouMean(name, mine))
		}
		if g, guessed := guessOf(name); guessed {
			fmt.Fprintf(stderr, "stile: warning: %s\n", g.warning(name))
			continue
		}
		fmt.Fprintf(stderr, "stile: warning: %s is ignored, because this version has no such setting. Unless it is for a newer stiled%s\n", shown.Text(name), didYouMean(name, mine))
	}
	return nil
}

// variablesOf returns the names of the variables that the commands of a grammar read or set.
func variablesOf(app *kong.Application) []string {
	mine := []string{"STILE_KEY", "STILE_TOKEN", "STILE_TOKENS"} // stile lock sets these for its command
	for _, n := range append([]*kong.Node{app.Node}, app.Children...) {
		for _, f := range n.Flags {
			mine = append(mine, f.Envs...)
		}
	}
	return mine
}

// isTypoOf reports whether name is the known name cut short, with one wrong byte, or
// with its bytes in another order.
func isTypoOf(name, known string) bool {
	reordered := slices.Equal(slices.Sorted(slices.Values([]byte(name))), slices.Sorted(slices.Values([]byte(known))))
	return reordered || strings.HasPrefix(known, name) || distance(name, known) == 1
}

// checkBlank refuses settings that are given without a value, on the command line or in the
// environment, as "$CA" is where CA is not set. Without --tls-ca, TLS would be off.
func checkBlank(flags []*kong.Flag) error {
	for _, f := range flags {
		if !f.Set || f.Target.Kind() != reflect.String || strings.TrimSpace(f.Target.String()) != "" {
			continue
		}
		name := "--" + f.Name
		if len(f.Envs) > 0 {
			name += " or " + f.Envs[0]
		}
		return fmt.Errorf("%s is given without a value: write one, or leave it out", name)
	}
	return nil
}

// didYouMean names the variable that was meant, if only one can be.
func didYouMean(name string, known []string) string {
	if g, guessed := guessOf(name); guessed {
		return ": " + g.question()
	}
	var near []string
	for _, k := range slices.Concat(known, []string{urlVariable, urlFileVariable}) {
		// Two edits turn a short name into an unrelated one, like TTL into TLS.
		isLong := len(k) > len("STILE_TLS_CERT")
		isNear := isTypoOf(name, k) || isLong && distance(name, k) == 2
		if isNear && !slices.Contains(near, k) {
			near = append(near, k)
		}
	}
	if len(near) != 1 {
		return ": unset it; stile --help and stiled --help list all variables"
	}
	return fmt.Sprintf(": did you mean %s?", near[0])
}

// distance is the number of single-byte edits between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j+1]+1, row[j]+1)
		}
	}
	return row[len(b)]
}
