// Package cli is the command line of `stile`: its flags, what each command
// does, what is printed, and the exit statuses.
package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/logqueue"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/plaintext"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// The exit statuses. They avoid the low numbers that commands under `stile lock`
// use themselves. 124 is as in timeout(1); 126 and 127 are as in a shell.
const (
	ExitOK          = 0
	ExitUnwell      = 1   // status, check: something is wrong with the cluster; old-secrets: a node was left out
	ExitUncertain   = 1   // break: done, but the standbys do not know yet
	ExitNotObtained = 121 // another client holds the key
	ExitNoServer    = 122 // no server answered, or none serves
	ExitLost        = 123 // the lock is not held (any more)
	ExitTimeUp      = 124 // lock: the command was ended by --max-hold
	ExitFailure     = 125 // stile itself: wrong usage, settings; a secret or certificate that is refused
	ExitCannotRun   = 126 // the command was found and can't be started
	ExitNotFound    = 127 // the command was not found
)

// Streams are the standard streams of the process.
type Streams struct {
	In       *os.File
	Out, Err io.Writer
}

// CLI is the commands and flags. Help, man page and completions are made
// from it.
type CLI struct {
	Lock    lockCommand    `cmd:"" help:"Run a command while holding KEY, like flock(1) across machines."`
	Once    onceCommand    `cmd:"" help:"Run a command once per period, on one of many machines."`
	Lead    leadCommand    `cmd:"" help:"Run a command while this machine is the leader."`
	Acquire acquireCommand `cmd:"" help:"Acquire KEY and print the token. The lock lasts until its release or the end of its lease."`
	Keep    keepCommand    `cmd:"" help:"Renew the lease of KEY."`
	Release releaseCommand `cmd:"" help:"Release KEY."`
	Holder  holderCommand  `cmd:"" help:"Print the token of the holder of KEY, and its --value."`
	KeyOf   keyOfCommand   `cmd:"" help:"Print the key for any text, such as a name with spaces or a long URL."`

	Check   checkCommand   `cmd:"" help:"Check that locks work from here, and that all addresses lead to one cluster."`
	Status  statusCommand  `cmd:"" help:"Show which node is active, and any problems."`
	Keys    keysCommand    `cmd:"" help:"Show held keys, their holders and their waiters."`
	History historyCommand `cmd:"" help:"Show who held keys lately, and how each grant ended."`
	Break   breakCommand   `cmd:"" help:"Take KEY away from a holder that hangs or has died."`
	Handoff handoffCommand `cmd:"" help:"Make another node active, without stopping any node."`
	Top     topCommand     `cmd:"" help:"Show a live view of nodes and keys."`
	Bench   benchCommand   `cmd:"" help:"Put load on the servers, check every answer, and measure."`

	Setup      setupCommand      `cmd:"" help:"Make and change the files of a secure cluster."`
	Accounts   accountsCommand   `cmd:"" help:"Show the quotas of accounts, and how much of each is in use."`
	OldSecrets oldSecretsCommand `cmd:"" help:"Show the connections that use an old secret of an account, or close them."`

	Completion completionCommand `cmd:"" help:"Print the completions for a shell."`
	Man        manCommand        `cmd:"" help:"Print the man page, as roff."`

	Globals
}

// Globals are the flags of every command.
type Globals struct {
	Addrs    string         `default:"127.0.0.1:5625" env:"STILE_ADDRS" placeholder:"HOST:PORT,…" group:"Servers" help:"The servers, or a URL without a secret (those of STILE_URL, or ${default}). The default port is 5625."`
	RetryFor *time.Duration `placeholder:"DURATION" env:"STILE_RETRY_FOR" group:"Servers" help:"How long to look for the active node (30s, enough for a restart). The default is 5s for stile check and stile bench, and no wait for stile acquire --no-wait. For stile keep and stile release, 5s is the default and the minimum. stile lead never gives up, and the commands that use --admin ignore this flag."`
	Name     string         `env:"STILE_NAME" placeholder:"NAME" group:"Servers" help:"How this client appears to operators: 1 to 64 bytes without spaces (stile@HOST:PID)."`
	Admin    string         `default:"127.0.0.1:5626" env:"STILE_ADMIN_ADDRS" placeholder:"HOST:PORT,…" group:"Servers" help:"The admin addresses of all nodes, for status, keys, history, break, handoff, top, accounts and old-secrets (each host of STILE_URL with the next port, or ${default})."`

	SecretFile      string `env:"STILE_SECRET_FILE" placeholder:"FILE" group:"Security" help:"File with the secret that the servers ask for (the secret of STILE_URL)."`
	AdminSecretFile string `env:"STILE_ADMIN_SECRET_FILE" placeholder:"FILE" group:"Security" help:"File with the secret of the admin API (--secret-file, or the last secret of STILE_URL)."`
	TLS             bool   `env:"STILE_TLS" group:"Security" help:"Use TLS, with this machine's trusted CAs. The other --tls flags imply it."`
	TLSCA           string `name:"tls-ca" env:"STILE_TLS_CA" placeholder:"FILE" group:"Security" help:"PEM file with the CA certificates for verifying the servers (the CA of STILE_URL)."`
	TLSCert         string `env:"STILE_TLS_CERT" placeholder:"FILE" group:"Security" help:"PEM file with this client's certificate, for mTLS. Needs --tls-key."`
	TLSKey          string `env:"STILE_TLS_KEY" placeholder:"FILE" group:"Security" help:"PEM file with the private key of --tls-cert."`
	Plaintext       bool   `env:"STILE_PLAINTEXT" group:"Security" help:"Send secrets without TLS also beyond loopback, on a trusted network."`

	Verbose bool             `short:"v" help:"Log connection events."`
	Version kong.VersionFlag `help:"Print the version and exit."`
}

// app holds the state that all commands share.
type app struct {
	Globals
	Streams
	log   *logqueue.Queue // behind Err
	line  []string        // the command line
	given map[string]int  // how often it has each flag
	ctx   context.Context
	model *kong.Application
	exit  func(int) // exits at once

	url      *client.URL // nil for none, and before findURL
	warnedOf sync.Map    // names of files
	used     usedCredentials
	hasPipe  bool // one of the credentials' files can be read only once
}

// exitError ends with a status. Its error may be nil.
type exitError struct {
	status int
	err    error

	// interrupted makes the process end by SIGINT, because it or its command got one.
	interrupted bool
	ofTerminal  bool // signal the terminal's whole job
}

func (e *exitError) Error() string { return fmt.Sprint(e.err) }
func (e *exitError) Unwrap() error { return e.err }

func failed(status int, format string, args ...any) error {
	return &exitError{status: status, err: fmt.Errorf(format, args...)}
}

const description = `Examples, with a node (stiled) running on this machine:

    stile lock backup -- ./backup.sh    # run a command under the lock "backup"
    stile keys                          # see who holds locks, and who waits
    stile status                        # see the state of the nodes
    stile check                         # test that locks work from here

stile is the command line of Stile, a lock server: fair (FIFO) locks with leases and fencing tokens. A KEY is the name of a lock. You don't have to create it first.

For nodes on other machines, set STILE_URL to the URL of the cluster, or STILE_URL_FILE to a file with that URL. A URL gives the addresses, the secret and the CA, as in stiles://SECRET@lock1,lock2,lock3?ca=CA. The flags and their variables override its parts, and a flag overrides its variable. No flag takes a secret. In the description of a flag, a value in parentheses is the default.

Exit statuses of all commands: 121 the lock was busy, 122 no server, 123 the lock is not held or was lost, 125 any other failure of stile, such as wrong usage, a refused secret or certificate, a key that the account may not use, or a quota or limit that is reached.`

// New makes the parser of the command line.
func New(c *CLI, opts ...kong.Option) (*kong.Kong, error) {
	return kong.New(c, append([]kong.Option{
		kong.Name("stile"),
		kong.Description(description),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, FlagsLast: true, WrapUpperBound: 100}),
		kong.Vars{"version": version()},
		kong.KindMapper(reflect.String, kong.MapperFunc(asGiven)),
		kong.KindMapper(reflect.Bool, spelling.Switch{}),
		kong.KindMapper(reflect.Int, kong.MapperFunc(readNumber)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(duration)),
		kong.NamedMapper("token", kong.MapperFunc(token)),
		kong.ExplicitGroups([]kong.Group{{Key: "Servers", Title: "Servers:"}, {Key: "Security", Title: "Security:"}}),
	}, opts...)...)
}

// asGiven keeps the bytes of an argument, which need not be UTF-8. Kong's own
// mapper replaces invalid ones with U+FFFD. Only a choice gets the spelling of the manual.
func asGiven(ctx *kong.DecodeContext, target reflect.Value) error {
	t, err := ctx.Scan.PopValue("string")
	if err == nil {
		target.SetString(spelling.Word(fmt.Sprint(t.Value), ctx.Value.EnumSlice()...))
	}
	return err
}

// duration parses a duration, with errors that explain the format.
func duration(ctx *kong.DecodeContext, target reflect.Value) error {
	// The parser would take a negative duration for a flag.
	if next := ctx.Scan.Peek(); next.InferredType().IsAny(kong.FlagToken, kong.ShortFlagToken) {
		text := fmt.Sprint(next.Value)
		if _, err := time.ParseDuration(text); err == nil {
			return fmt.Errorf("%s is negative: give a duration like 10s", text)
		}
	}
	t, err := ctx.Scan.PopValue("duration")
	if err != nil {
		return err
	}
	text := fmt.Sprint(t.Value)
	d, err := spelling.Duration(text)
	if err != nil {
		if text != "" && strings.Trim(text, "0123456789") == "" {
			return fmt.Errorf("%q has no unit: write %ss for seconds, or ms, m and h", text, text)
		}
		return fmt.Errorf("%q is not a duration: give a number with a unit, like 500ms, 10s, 1m30s or 1h", text)
	}
	target.SetInt(int64(d))
	return nil
}

// token takes a fencing token, which is decimal: 010 is 10.
func token(ctx *kong.DecodeContext, target reflect.Value) error {
	t, err := ctx.Scan.PopValue("token")
	if err != nil {
		return err
	}
	text := fmt.Sprint(t.Value)
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return fmt.Errorf("%q is not a token: give the positive whole number that acquire or keys printed", text)
	}
	target.SetUint(n)
	return nil
}

// Run runs the command line and returns the exit status.
func Run(args []string, s Streams) int {
	out, stderr := wrapOutputs(s)
	s.Out, s.Err = out, stderr
	status, err := run(args, s, stderr.Queue)
	failure := out.failure()
	if failure != nil && !errors.Is(err, failure) && !nobodyReads(failure) {
		fmt.Fprintf(s.Err, "stile: the output could not be written: %v\n", failure)
		status = ExitFailure
	}
	stderr.Flush()
	var e *exitError
	interrupted := errors.As(err, &e) && e.interrupted
	if interrupted || job.GotControlC() {
		job.Interrupt(interrupted && e.ofTerminal)
		return job.Status(os.Interrupt)
	}
	return status
}

// run executes the command line. It has already printed the error that it returns.
func run(args []string, s Streams, log *logqueue.Queue) (status int, err error) {
	var c CLI
	done := -1
	parser, command, err := parseAnySpelling(&c, withHelpFlag(args), kong.Writers(s.Out, s.Err), kong.Exit(func(code int) { done = code }))
	if done >= 0 {
		return done, nil // help or version was printed
	}
	// man and completion use no settings, and must work in any shell's startup file.
	if err == nil && command.Command() != "man" && !strings.HasPrefix(command.Command(), "completion") {
		err = cmp.Or(checkNoSecret(command), checkEnviron(parser.Model, os.Environ(), s.Err), checkBlank(command.Flags()))
	}
	if out, ok := s.Out.(*output); ok && out.failure() != nil {
		return ExitFailure, nil // Run prints the error
	}
	if err != nil {
		fmt.Fprintf(s.Err, "stile: %v\n", withAdvice(err))
		var parse *kong.ParseError
		help := "stile --help"
		if errors.As(err, &parse) && parse.Context != nil && parse.Context.Selected() != nil {
			help = parse.Context.Selected().FullPath() + " --help"
		}
		fmt.Fprintf(s.Err, "See %s.\n", help)
		return ExitFailure, err
	}
	a := &app{Globals: c.Globals, Streams: s, log: log, line: args, given: givenFlags(command), ctx: context.Background(), model: parser.Model, exit: os.Exit}
	a.warnOfDoubts(command)
	err = command.Run(a)
	if err == nil {
		return ExitOK, nil
	}
	status, text := explain(err)
	if text != "" {
		fmt.Fprintf(s.Err, "stile: %s\n", a.forURL(text))
	}
	return status, err
}

// warn prints a warning. It never waits for standard error.
func (a *app) warn(format string, args ...any) {
	fmt.Fprintf(a.Err, "stile: %s\n", fmt.Sprintf(format, args...))
}

// explain returns the exit status for an error, and what to tell the user:
// what went wrong, and what to do.
func explain(err error) (status int, text string) {
	var e *exitError
	if errors.As(err, &e) {
		if e.err == nil {
			return e.status, ""
		}
		return e.status, e.err.Error()
	}
	text = strings.TrimPrefix(err.Error(), "stile: ")
	var ofClient *client.Error
	var ofServer *client.ServerError
	switch {
	case errors.Is(err, client.ErrTimeout) && errors.As(err, &ofClient) && ofClient.Unserved:
		return noServer(worded(ofClient, "no active node answered in time"), ofClient)
	case errors.Is(err, client.ErrTimeout):
		return ExitNotObtained, text
	case (errors.Is(err, client.ErrNoConnection) || errors.Is(err, client.ErrUndelivered)) && errors.As(err, &ofClient):
		return noServer(text, ofClient)
	case errors.Is(err, client.ErrNoActive) && errors.As(err, &ofClient) && slices.ContainsFunc(ofClient.Addrs, isAtLimit):
		return ExitNoServer, text + "\n" + limitHint
	case errors.Is(err, client.ErrNoActive) && errors.As(err, &ofClient) && hasUnusableRedirect(ofClient):
		return ExitNoServer, text + "\n" + redirectHint
	case errors.Is(err, client.ErrNoActive):
		return ExitNoServer, text + "\n" + waitsHint + "; --retry-for waits longer for them."
	case errors.Is(err, client.ErrBadKey):
		return ExitFailure, strings.Replace(text, "; KeyOf makes", "; `stile key-of` makes", 1)
	case errors.Is(err, client.ErrLeaseLost):
		return ExitLost, text
	case errors.Is(err, client.ErrNotHeld) && errors.As(err, &ofClient):
		text := worded(ofClient, "not held under this token (any more): the lease has ended, the lock was released or broken, or key and token do not belong together")
		if ofClient.Op == "release" && ofClient.Outcome == client.MayHaveHappened {
			text += "\nThis command may have released it: the answer to an earlier attempt was lost."
		}
		return ExitLost, text
	case errors.As(err, &ofServer) && ofServer.Code == protocol.CodeUnauthorized:
		return ExitFailure, text + "\n" + secretHint
	}
	return ExitFailure, text
}

const waitsHint = "`stile status` shows what the nodes are waiting for"

const secretHint = "The servers ask for a secret: give the right one with --secret-file or STILE_SECRET_FILE."

const (
	giveTLSHint           = "If the servers use TLS, give --tls or --tls-ca."
	leaveOutTLSHint       = "The servers do not speak TLS: leave out --tls and --tls-ca, or use the address where they do."
	clientCertificateHint = "The servers refuse this client: give a certificate that they accept with --tls-cert and --tls-key."
	plaintextHint         = "To reach these servers, " + plaintext.Cure + "."
	noNodeHint            = "Is a node running (stiled), and are --addrs or STILE_ADDRS right?"
	noNodeOrTLSHint       = noNodeHint + " If it uses TLS, give --tls or --tls-ca."
	adminPortHint         = "--addrs and STILE_ADDRS take the client port. The admin port, 5626 by default, belongs in --admin or STILE_ADMIN_ADDRS."
)

const limitHint = "A node is at a limit of connections: try again later, close other clients, or have the limit raised."

const redirectHint = "`stile status` shows whether the active node runs. If it does, give --addrs the nodes' own addresses as in their --peers, or an address that leads to their --listen-forward."

// hasUnusableRedirect reports whether the error has the explanation of SPEC.md 13.9.
func hasUnusableRedirect(e *client.Error) bool {
	return slices.ContainsFunc(e.Addrs, func(a client.AddrError) bool { return strings.Contains(a.Reason, "can't use that redirect") })
}

// worded returns the text of a client error, with a more specific reason.
func worded(e *client.Error, reason string) string {
	other := *e
	other.Err, other.Outcome = errors.New(reason), client.DidNotHappen
	return strings.TrimPrefix(other.Error(), "stile: ")
}

// noServer explains why no server was available.
func noServer(text string, e *client.Error) (int, string) {
	status, cure := cureForNoServer(e)
	if cure == secretHint {
		text = worded(e, "the secret is missing or wrong")
	}
	if cure == plaintextHint { // the client's reasons name its own option, and no flag
		text = worded(&client.Error{Op: e.Op, Key: e.Key}, plaintext.ErrRefused.Error()+", and no address is loopback")
	}
	return status, text + "\n" + cure
}

// cureForNoServer returns the exit status, and what to do. A refused secret or certificate
// gives ExitFailure, because a retry would not help.
func cureForNoServer(e *client.Error) (int, string) {
	if len(e.Addrs) > 0 && !slices.ContainsFunc(e.Addrs, mayGetSecret) {
		return ExitFailure, plaintextHint
	}
	for _, a := range e.Addrs {
		var refused *client.ServerError
		var certificate *tls.CertificateVerificationError
		var notTLS tls.RecordHeaderError
		var op *net.OpError
		switch {
		case errors.As(a.Err, &refused) && refused.Code == protocol.CodeUnauthorized:
			if hasUnusableRedirect(e) { // its sender has accepted the secret
				return ExitFailure, redirectHint
			}
			return ExitFailure, secretHint
		case errors.As(a.Err, &refused) && refused.Code == protocol.CodeBadRequest: // a TLS server's answer to clear text
			return ExitFailure, giveTLSHint
		case errors.As(a.Err, &certificate):
			return ExitFailure, certificateHint(certificate, "the servers' certificates", "--addrs")
		case errors.As(a.Err, &notTLS):
			return ExitFailure, leaveOutTLSHint
		case errors.As(a.Err, &op) && op.Op == "remote error": // an alert of TLS
			return ExitFailure, clientCertificateHint
		}
	}
	if slices.ContainsFunc(e.Addrs, speaksHTTP) {
		return ExitNoServer, adminPortHint
	}
	if slices.ContainsFunc(e.Addrs, isAtLimit) {
		return ExitNoServer, limitHint
	}
	if hasUnusableRedirect(e) {
		return ExitNoServer, redirectHint
	}
	if slices.ContainsFunc(e.Addrs, isThere) {
		return ExitNoServer, waitsHint + "."
	}
	return ExitNoServer, noNodeOrTLSHint
}

// mayGetSecret looks for the words of SPEC.md 13.35.
func mayGetSecret(a client.AddrError) bool { return !plaintext.IsRefusal(a.Reason) }

// speaksHTTP looks for the words of SPEC.md 13.33.
func speaksHTTP(a client.AddrError) bool { return strings.Contains(a.Reason, "speaks HTTP") }

// isAtLimit reports whether a server has refused the connection as one too many.
func isAtLimit(a client.AddrError) bool {
	var refused *client.ServerError
	return errors.As(a.Err, &refused) && refused.Code == protocol.CodeLimit
}

// isThere reports whether a server has accepted this client. A silent one hasn't. One that owes the
// answer to a request has answered the hello before.
func isThere(a client.AddrError) bool {
	return slices.Contains([]string{"connected", "connected; redirects", "no answer in time"}, a.Reason) || strings.HasPrefix(a.Reason, "answered ")
}

// certificateHint says what to do about a rejected certificate.
func certificateHint(e *tls.CertificateVerificationError, whose, flag string) string {
	var invalid x509.CertificateInvalidError
	if errors.As(e, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil {
		const clock = " (Or is the clock of this machine wrong?)"
		switch {
		case time.Now().Before(invalid.Cert.NotBefore):
			return "The certificate is not valid yet." + clock
		case invalid.Cert.IsCA && !bytes.Equal(invalid.Cert.RawSubject, invalid.Cert.RawIssuer):
			return fmt.Sprintf("The certificate of the intermediate CA %q has expired: renew the chain in the nodes' tls-cert, which they reload by themselves.", invalid.Cert.Subject) + clock
		case invalid.Cert.IsCA:
			return "An authority's certificate has expired: the nodes need certificates from a new authority, and --tls-ca must contain it." + clock
		}
		return "The certificate has expired: renew it on the node, which reloads it by itself." + clock
	}
	return "Is --tls-ca the authority of " + whose + ", and are these for the hosts in " + flag + "?"
}

func (a *app) retryFor(byDefault time.Duration) time.Duration {
	if a.RetryFor == nil {
		return byDefault
	}
	return *a.RetryFor
}

// defaultRetry outlasts the restart of a node.
const defaultRetry = 30 * time.Second

func (a *app) name() string { return cmp.Or(a.Name, defaultName()) }

// connect makes a client of the servers.
func (a *app) connect(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	// stile reports failures in its own words, which the client's other warnings would repeat.
	opts = append([]client.Option{client.Logger(slog.New(waitWarnings{a}))}, opts...)
	opts = append(opts, client.Name(a.name()), client.RetryFor(a.retryFor(defaultRetry)))
	if a.Verbose {
		opts = append(opts, client.Logger(a.verboseLog()))
	}
	if a.Plaintext {
		opts = append(opts, client.Plaintext())
	}
	credentials, err := a.credentials(ctx)
	if err != nil {
		return nil, err
	}
	return client.Dial(ctx, a.addrs(), append(opts, credentials)...)
}

// connectUnlessSignal is connect for a command that catches signals. A signal cancels it.
func (a *app) connectUnlessSignal(signals <-chan os.Signal) (*client.Client, error) {
	ctx, stopWatching := untilSignal(a.ctx, signals)
	c, err := a.connect(ctx)
	got := stopWatching()
	if got == nil {
		return c, err
	}
	if err == nil {
		_ = c.Close() // always nil
	}
	return nil, interrupted(got)
}

// warnings has the client log its warnings, for a command that waits for servers without end.
func (a *app) warnings() client.Option {
	return client.Logger(slog.New(slog.NewTextHandler(a.Err, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

// admin makes a client of the admin servers.
func (a *app) admin() (*adminapi.Client, error) {
	// With its own addresses, the command can't end up at the local node by mistake.
	if a.hasURL() || !a.givesAdmin() {
		err := a.findURL()
		if err != nil {
			return nil, err
		}
	}
	flag, file := "--admin-secret-file", a.AdminSecretFile
	if file == "" {
		flag, file = "--secret-file", a.SecretFile
	}
	secret, err := a.secret(flag, file)
	if err != nil {
		return nil, err
	}
	cfg, err := a.tls()
	if err != nil {
		return nil, err
	}
	c := &adminapi.Client{Addrs: splitList(a.Admin), Secret: secret, TLS: cfg, Plaintext: a.Plaintext, Forward: true}
	if a.url != nil {
		c.Addrs, secret, err = a.adminOfURL()
		if err != nil {
			return nil, err
		}
		if c.Secret == "" {
			c.Secret, c.SecretHint = secret, a.adminSecretHint(secret)
		}
		c.TLS, c.PrefersHTTPS = a.url.TLSConfig(cfg), a.url.TLS
	}
	if len(c.Addrs) == 0 {
		return nil, failed(ExitFailure, "no admin address: give --admin or STILE_ADMIN_ADDRS, like 10.0.0.1:5626,10.0.0.2:5626")
	}
	return c, nil
}

// defaultName tells operators where to look for a holder.
func defaultName() string {
	host, err := os.Hostname()
	if err != nil || !protocol.ValidName([]byte(host)) {
		host = "unknown"
	}
	pid := fmt.Sprintf(":%d", os.Getpid())
	const most = 64
	if left := most - len("stile@") - len(pid); len(host) > left {
		host = host[:left]
	}
	return "stile@" + host + pid
}

// The linker sets these, except in builds by go install.
var release, commit string

func version() string {
	v, rev := cmp.Or(release, "devel"), commit
	if info, ok := debug.ReadBuildInfo(); ok {
		if release == "" && info.Main.Version != "" && info.Main.Version != "(devel)" {
			v = info.Main.Version
		}
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && rev == "" {
				rev = s.Value[:min(12, len(s.Value))]
			}
		}
	}
	if rev != "" {
		rev = " (commit " + rev + ")"
	}
	return "stile " + v + rev
}
