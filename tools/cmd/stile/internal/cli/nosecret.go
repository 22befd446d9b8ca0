package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// The defaults of --addrs and --admin.
const (
	defaultAddrs = "127.0.0.1:5625"
	defaultAdmin = "127.0.0.1:5626"
)

// noSecretError means that a node has refused a break because the node has no admin secret.
type noSecretError struct {
	admin string
	node  string // its address for clients, "" if unknown
}

func (e *noSecretError) Error() string {
	return "nothing was broken: stile break needs the admin secret, and the node at " + e.admin + " has none"
}

// hasNoSecret reports whether a break was refused by a node without an admin secret. Such a node has no code of
// its own. But any other node answers a request without a secret with "unauthorized".
func hasNoSecret(e *adminapi.Error, sentSecret bool) bool {
	return e.Code == "forbidden" && (!sentSecret || strings.Contains(e.Message, "has none"))
}

// noSecretAt describes the node without an admin secret that has this admin address.
func noSecretAt(ctx context.Context, api *adminapi.Client, nodes []adminapi.Answer[adminapi.Status], admin string) error {
	accounts, err := api.Accounts(ctx, admin, "")
	if err == nil && len(accounts.Accounts) > 0 { // a release would need a secret, too
		return failed(ExitFailure, "nothing was broken: the node at %s has no admin secret, so give the secret of the holder's account with --secret-file. "+
			"If the holder has no account, make sure that it is dead, and run stile release with the client secret", admin)
	}
	e := &noSecretError{admin: admin}
	for _, n := range nodes {
		if n.Addr == admin && n.Got != nil {
			e.node = reachable(n.Got.Addr, admin)
		}
	}
	return e
}

// reachable gives the address of a node that listens on all interfaces the host of its admin address.
func reachable(node, admin string) string {
	addr, err := netip.ParseAddrPort(node)
	if err != nil || !addr.Addr().IsUnspecified() {
		return node
	}
	if !strings.Contains(admin, "://") {
		admin = "http://" + admin
	}
	u, err := url.Parse(admin)
	if err != nil {
		return node
	}
	return net.JoinHostPort(u.Hostname(), strconv.Itoa(int(addr.Port())))
}

// adviseRelease names the command that frees the key without the admin secret.
func (k *breakCommand) adviseRelease(a *app, e *noSecretError) error {
	soft := ""
	if k.Soft {
		soft = " A release has no --soft."
	}
	return failed(ExitFailure, `%w.
Make sure that the holder is dead, and then release the lock in its place:

    %s

The next waiter gets the key at once, and a holder that still runs would work beside it.%s
To allow breaks, give the node --admin-secret-file at its next planned start. Don't restart it for this lock, because a restart keeps the lock, or in async mode can free every lock.`,
		e, a.releaseLine(k.Key, k.Token, e.node), soft)
}

// releaseLine returns the command line that releases a lock at a node, for the user's shell.
func (a *app) releaseLine(key string, token uint64, node string) string {
	flags := []string{"--token", strconv.FormatUint(token, 10)}
	for _, f := range []struct{ name, value, implied string }{
		{"--addrs", a.addrsOf(node), cmp.Or(os.Getenv("STILE_ADDRS"), defaultAddrs)},
		{"--secret-file", a.SecretFile, os.Getenv("STILE_SECRET_FILE")},
		{"--tls-ca", a.TLSCA, os.Getenv("STILE_TLS_CA")},
		{"--tls-cert", a.TLSCert, os.Getenv("STILE_TLS_CERT")},
		{"--tls-key", a.TLSKey, os.Getenv("STILE_TLS_KEY")},
	} {
		if f.value != f.implied {
			flags = append(flags, f.name, shellWord(f.value))
		}
	}
	if a.TLS && !spelling.IsOn(os.Getenv("STILE_TLS")) {
		flags = append(flags, "--tls")
	}
	if a.Plaintext && !spelling.IsOn(os.Getenv("STILE_PLAINTEXT")) {
		flags = append(flags, "--plaintext")
	}
	if strings.HasPrefix(key, "-") {
		return "stile release " + strings.Join(flags, " ") + " -- " + shellWord(key)
	}
	return "stile release " + shellWord(key) + " " + strings.Join(flags, " ")
}

// addrsOf returns the --addrs that reach a node. A break needs only --admin, so --addrs may be unset.
func (a *app) addrsOf(node string) string {
	_, port, err := net.SplitHostPort(node)
	if err != nil || a.Addrs != defaultAddrs || a.url != nil {
		return a.Addrs
	}
	// A node in a container may know itself by an address that this machine can't reach.
	hasDefaultPorts := a.Admin == defaultAdmin && strings.HasSuffix(defaultAddrs, ":"+port)
	if hasDefaultPorts {
		return defaultAddrs
	}
	return node
}

var plainWord = lazy.Regexp(`^[\w@+:,./-]+$`)

// shellWord quotes a text for a shell. An unprintable text needs bash, zsh or another shell with $'…'.
func shellWord(text string) string {
	if plainWord().MatchString(text) {
		return text
	}
	if shown.Text(text) == text {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	word := []byte("$'")
	for _, b := range []byte(text) {
		if plainWord().Match([]byte{b}) {
			word = append(word, b)
		} else {
			word = fmt.Appendf(word, `\%03o`, b)
		}
	}
	return string(word) + "'"
}
