// Package config parses a node's settings from flags, STILE_… environment variables
// and a YAML file. Flags override the environment, which overrides the file. Unknown
// settings are errors.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/spelling"
	"github.com/stile-lock/stile/server/internal/settings/certs"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Config has a node's settings, validated by Parse. With DiscardLog, ForceNewCluster,
// or a Check that asks a running node, they are not validated.
type Config struct {
	File kong.ConfigFlag `name:"config" placeholder:"FILE" help:"Read settings from this YAML file, which has lines such as max-lease: 1h."`

	Listen    string `default:"127.0.0.1:5625" placeholder:"HOST:PORT" help:"Address on which the node listens for clients and other nodes. Port 0 means any free port. Default: ${default}."`
	Advertise string `placeholder:"HOST:PORT" help:"Address at which clients and other nodes reach this node, if it differs from --listen."`
	Admin     string `default:"127.0.0.1:5626" placeholder:"HOST:PORT" help:"Address of the status page and the admin API, or off to disable both. The routes are /, /healthz, /readyz, /active, /status, /keys, /history, /metrics, /overview, /accounts, /old-secrets, /break, /soft-break and /handoff. Default: ${default}."`
	HTTP      string `name:"http" placeholder:"HOST:PORT" help:"Address of the HTTP API for locks. It uses the same secret and TLS settings as --listen. Default: none."`
	StateDir  string `default:"stile-state" placeholder:"DIR" help:"Directory for the locks, and for the data that keeps fencing tokens rising across restarts. Each node needs its own directory. Default: ${default}, but only for a node that listens on loopback."`

	ListenForward string `placeholder:"HOST:PORT" help:"Address of the forwarding listener, for use behind a load balancer or a Kubernetes Service. On this address, a standby forwards connections to the active node instead of redirecting clients. It uses the same secret and TLS settings as --listen. Default: none."`

	DefaultLease  time.Duration `default:"30s" help:"Lease (TTL) that a lock gets if the client requests a lease of 0. Default: ${default}."`
	MaxLease      time.Duration `default:"24h" help:"Longest lease that the node grants. The record of a job may be longer. Must be at least 1m. Default: ${default}."`
	ReattachGrace time.Duration `default:"1s" help:"How long a waiting client keeps its place in the queue after losing its connection. This applies to clients that send a nonce (a request id), as the official clients do. Default: ${default}."`
	StopTimeout   time.Duration `default:"10s" help:"How long a graceful shutdown may take before the node closes its connections. Default: ${default}."`
	HelloTimeout  time.Duration `default:"1m" help:"How long a new connection may take to send the secret, if a secret is required. Must be at least 1m. Default: ${default}."`
	IdleTimeout   time.Duration `default:"5m" help:"How long a connection may stay open without traffic or pending requests. Must be at least 1m, or 0 for no limit. Default: ${default}."`

	Peers          []string      `sep:"none" placeholder:"HOST:PORT[#ID],…" help:"Addresses of all nodes of the cluster, including this node, with the highest priority first. All nodes need the same list. Append #ID to an address to set the node's id, from 0 to 15; otherwise the id is the index in the list. Default: the node runs alone."`
	Replication    string        `default:"sync" enum:"async,sync,quorum" help:"Replication mode. With sync, the active node replies when its disk and the standbys that are in sync have the change. With async, it waits for neither, and the locks are only in memory. With quorum, the cluster uses Raft: it needs a majority, stores locks on disk, and never grants a lock twice. Default: ${default}."`
	FailbackDelay  time.Duration `default:"auto" type:"failback-delay" placeholder:"auto|manual|DURATION" help:"How long a returning node with a higher priority must be in sync before it becomes active again, from 0s to 24h. The value auto means 1s, and manual turns failback off. Default: ${default}."`
	Heartbeat      time.Duration `default:"200ms" help:"Interval between heartbeats to the other nodes, from 10ms to 10s. Default: ${default}."`
	FailureTimeout time.Duration `default:"1s" help:"Time without heartbeats after which a peer is considered failed. Must be at least 3 heartbeat intervals and at most 1m. Default: ${default}."`
	StartupTimeout time.Duration `default:"1s" help:"How long a starting node waits for its peers before it may vote or become active, up to 1m. In sync mode, a node that may lack locks waits at least 30s. In quorum mode the wait is limited to twice --failure-timeout. Default: ${default}."`

	MaxClusterVersion int `default:"0" help:"Highest cluster version that this node allows, at least 4. Set it during an upgrade so that you can roll back. Default: 0, which means no limit."`

	MaxConnections   int `default:"10000" help:"Maximum number of connections. Default: ${default}."`
	MaxHeld          int `default:"10000000" help:"Maximum number of held locks. Each holder of a semaphore or read lock counts as one lock. The node also refuses new locks when it is short of memory or disk space. Default: ${default}."`
	MaxWaiters       int `default:"1000000" help:"Maximum number of waiting requests for all keys together. Default: ${default}."`
	MaxWaitersPerKey int `default:"200000" help:"Maximum number of waiting requests for one key. Keep it well above --max-unanswered, or a single connection can fill a key's queue. Default: ${default}."`
	MaxWatchers      int `default:"100000" help:"Maximum number of requests that are watching for a key's holder to change. Default: ${default}."`
	MaxUnanswered    int `default:"4096" help:"Maximum number of pending requests on one connection. The node closes a connection that exceeds it. Must be at least 1024. Default: ${default}."`

	MaxConnectionsPerAddress int `default:"0" help:"Maximum number of connections from one IPv4 address or one IPv6 /64 network. Loopback is exempt. Default: 0, which means half of --max-connections."`
	MaxWrongSecrets          int `default:"100" help:"How many different wrong secrets one IP address may send per minute, or 0 for no limit. Beyond the limit, a wrong secret closes the connection, and /status lists the address. Loopback is exempt. Default: ${default}."`

	ProxyProtocol bool `help:"Take the client's address from a PROXY protocol header, version 1 or 2. Use this only behind a proxy, because anyone who reaches the port directly can claim any address."`

	HTTPTrustedProxies []string `name:"http-trusted-proxies" placeholder:"IP[/BITS]" help:"Proxies in front of the HTTP API whose X-Forwarded-For header the node trusts. The node uses the address in that header for limits, client names and logs. Default: none."`

	SecretFile string `placeholder:"FILE" help:"File with the secret that clients must send. To rotate the secret, put a second secret on a second line; the node accepts both."`
	Plaintext  bool   `help:"Allow the node to take secrets without TLS on addresses other than loopback. Anyone who can read the network's traffic then learns the secrets."`
	Insecure   bool   `help:"Allow the node to listen on addresses other than loopback without a secret or certificate. Anyone who reaches the port can then acquire and release locks, and join the cluster. It includes --plaintext."`

	AccountsFile  string   `placeholder:"FILE" help:"YAML file that defines accounts, each with its own secret or certificate, key prefixes and quotas. The secret in --secret-file keeps all permissions."`
	AuditLog      string   `placeholder:"FILE" help:"File to which the node appends a line of JSON whenever a lock ends or a request is refused, or off for no audit log. Default: off."`
	AuditPrefixes []string `placeholder:"PREFIX,…" help:"Write only keys with these prefixes to the audit log. Default: all keys."`
	History       string   `default:"on" enum:"on,off" help:"Whether the node remembers recent holders for stile history, /history and the status page: on or off. Turning it off saves CPU time and does not affect the audit log. Default: ${default}."`

	TLSCert          string        `name:"tls-cert" placeholder:"FILE" help:"PEM file with this node's certificate and its chain. If it is set, clients and peers must use TLS 1.2 or later. The node reloads all TLS files and secrets when they change, and on SIGHUP."`
	TLSKey           string        `name:"tls-key" placeholder:"FILE" help:"PEM file with the private key for --tls-cert."`
	TLSClientCA      string        `name:"tls-client-ca" placeholder:"FILE" help:"PEM file with CA certificates for mTLS. Clients and peers that connect to this node must present a certificate from one of these CAs."`
	TLSCA            string        `name:"tls-ca" placeholder:"FILE" help:"PEM file with the CA certificates that this node trusts when it connects to its peers. Default: --tls-client-ca if that is set, otherwise the system's CAs."`
	HandshakeTimeout time.Duration `default:"10s" help:"How long a TLS handshake may take, from 1s to 1m. Default: ${default}."`

	AdminSecretFile string `placeholder:"FILE" help:"File with the secret for the admin API. A second line may hold a second secret. Default: none, and the secret in --secret-file then allows what the read secret allows."`

	ReadSecretFile string `placeholder:"FILE" help:"File with a read-only secret for Prometheus and dashboards. It allows all admin requests except /break, /soft-break, /handoff, /old-secrets/close and /debug/pprof/. A second line may hold a second secret. If this file is missing but the node has an admin or client secret, the node starts with a warning."`

	AdminRequireSecret bool `help:"Require a secret for admin requests over loopback too, except for the health probes. Default: true if clients must authenticate."`

	ClusterSecretFile string `placeholder:"FILE" help:"File with the secret that the nodes use to authenticate each other. All nodes need the same secret. A second line may hold a second secret."`

	LogLevel  string `default:"info" enum:"debug,info,warn,error" help:"Lowest level to log: debug, info, warn or error. Default: ${default}."`
	LogFormat string `default:"text" enum:"text,json" help:"Format of log lines: text or json. Default: ${default}."`

	DiscardLog      bool `env:"-" xor:"repair" help:"Move the stored locks of this stopped node aside, and exit. The node then gets the locks from the other nodes, in quorum mode as a new member."`
	ForceNewCluster bool `env:"-" xor:"repair" help:"Prepare this stopped node to form a new cluster in quorum mode with its locks, and exit. Use it to leave sync mode, or after the permanent loss of a majority. Changes that the node has not received are lost."`

	Check   string `env:"-" default:"" enum:",config,healthz,readyz,active" placeholder:"config|healthz|readyz|active" help:"Run a check and exit. Without a value, or with config, validate the settings, secrets, certificates and accounts, without opening a port or writing a file. The other values ask the node that runs on this machine with the same --admin: healthz passes if the process responds, readyz if the node serves or redirects clients, and active if the node serves clients itself. The exit status is 0 if the check passes, and 1 if the running node fails it."`
	Version bool   `env:"-" help:"Print the version and exit."`

	// The secrets from the files above, nil without the file. Reload replaces them.

	// Secrets from SecretFile.
	Secrets *secrets.Set `kong:"-"`
	// AdminSecrets from AdminSecretFile.
	AdminSecrets *secrets.Set `kong:"-"`
	// ReadSecrets from ReadSecretFile.
	ReadSecrets *secrets.Set `kong:"-"`
	// ClusterSecret is what ClusterSecretFile holds.
	ClusterSecret *secrets.Set `kong:"-"`
	// Accounts from AccountsFile.
	Accounts *accounts.Registry `kong:"-"`
	// TLS is what the TLS files hold; nil: none is spoken.
	TLS *certs.Certs `kong:"-"`
	// Durability is Replication, parsed.
	Durability contract.Durability `kong:"-"`
	// PeerList is Peers, parsed.
	PeerList contract.List `kong:"-"`
	// TrustedProxies is HTTPTrustedProxies, parsed.
	TrustedProxies []netip.Prefix `kong:"-"`
	// Self is the index of this node in PeerList; -1 without peers.
	Self int `kong:"-"`
	// DefaultStateDir says that no setting names StateDir.
	DefaultStateDir bool `kong:"-"`
	// Environment has the names of the variables in effect.
	Environment []string `kong:"-"`
	// Warnings to log at the start.
	Warnings []string `kong:"-"`
	// Unreachable is the one of Warnings about a node that its peers can't connect to,
	// unless something forwards to it. Empty: they can.
	Unreachable string `kong:"-"`

	reloadable   []source
	accountFiles *accountFiles // nil without AccountsFile
}

// LagTimeout is how long answers wait in sync mode for a standby that lags. It is at most 2 s,
// because clients close a connection on which an answer is 3 s late.
func (c *Config) LagTimeout() time.Duration {
	return min(c.FailureTimeout, 2*time.Second)
}

// FailbackManual is a FailbackDelay that never ends: a returned node stays a standby
// until the active one stops.
const FailbackManual time.Duration = -1

const failbackAuto = time.Second

// ErrHelp is returned by Parse after it has printed the help or the version. The
// program should then exit with status 0.
var ErrHelp = errors.New("help was printed")

// Temporary is an error that may disappear without a change of the settings: a missing
// file, a name that can't be resolved, a certificate that is not valid now. Every other
// error of Parse occurs again at the next start.
type Temporary struct{ Err error }

func (t Temporary) Error() string { return t.Err.Error() }
func (t Temporary) Unwrap() error { return t.Err }

// description is the beginning of the help.
const description = `Run a node of Stile, a lock server with fair (FIFO) locks, leases and fencing tokens. For example:

	stiled                            # serve clients on 127.0.0.1:5625
	stiled --state-dir /var/lib/stile # keep the locks in that directory
	stiled --config stiled.yaml       # read the settings from a file

You can give each setting as a flag (--max-lease), as an environment variable (STILE_MAX_LEASE) or in the file (max-lease). Flags override the environment, which overrides the file.

For tests, "stiled test-server" runs throwaway nodes on free ports. See "stiled test-server --help".`

// Parse reads the settings. What it prints (--help, --version) goes to out.
func Parse(args []string, out io.Writer) (*Config, error) {
	return parseWith(args, out, os.Environ(), kong.DefaultEnvars("STILE"))
}

// ParseFlags is [Parse] without the environment.
func ParseFlags(args []string, out io.Writer) (*Config, error) {
	return parseWith(args, out, nil, kong.OptionFunc(func(*kong.Kong) error { return nil }))
}

func parseWith(args []string, out io.Writer, environ []string, variables kong.Option) (*Config, error) {
	var c Config
	from := sources{found: map[string]found{}}
	done := false
	var names []string // of the flags
	parser, err := kong.New(&c,
		kong.Name("stiled"),
		kong.Description(description),
		kong.Writers(out, out),
		kong.Exit(func(int) { done = true }),
		variables,
		kong.NamedMapper("failback-delay", kong.MapperFunc(readFailback)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(readDuration)),
		kong.KindMapper(reflect.Int, kong.MapperFunc(readNumber)),
		kong.KindMapper(reflect.String, kong.MapperFunc(readText)),
		kong.KindMapper(reflect.Bool, spelling.Switch{}),
		kong.Resolvers(&from),
		kong.Configuration(func(r io.Reader) (_ kong.Resolver, err error) {
			from.file, err = readYAML(r)
			if err == nil {
				err = from.file.respell(names)
			}
			return &from, err
		}),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
	)
	if err != nil {
		return nil, err
	}
	names = flagNames(parser.Model)
	args, err = spelling.Flags(args, names)
	if err != nil {
		return nil, err
	}
	args = withCheckValue(args)
	ctx, err := parser.Parse(args)
	if done {
		return nil, ErrHelp
	}
	if blank := blank(args); blank != nil {
		return nil, blank
	}
	if err != nil {
		if err := checkConfigPath(args, environ); err != nil {
			return nil, err
		}
	}
	if file := new(fs.PathError); errors.As(err, &file) {
		err = Temporary{access.InUserFile(err, file.Path)} // --config can't be read
	}
	if err != nil {
		return nil, from.explain(explainUsage(parser.Model, err))
	}
	if c.Version {
		fmt.Fprintln(out, buildinfo.Line("stiled"))
		return nil, ErrHelp
	}
	if err := checkEnviron(parser.Model, environ); err != nil {
		return nil, err
	}
	c.applyOff()
	c.Durability = durabilities[c.Replication]
	// The result of these commands must not depend on files and names that only a start needs.
	if c.Check != "" && c.Check != CheckConfig {
		return &c, nil
	}
	if names := slices.Compact(configFiles(args, environ)); len(names) > 1 {
		last := len(names) - 1
		return nil, fmt.Errorf("--config is given %d times, but a node reads one file, so the settings in %s would be ignored: put all settings into one file; if this node has run before, it has used only %s", len(names), strings.Join(names[:last], ", "), names[last])
	}
	if err := c.checkPaths(parser.Model, "DIR"); err != nil {
		return nil, from.explain(err)
	}
	if c.Check == "" && (c.DiscardLog || c.ForceNewCluster) {
		return &c, nil
	}
	if err := c.checkPaths(parser.Model, "FILE"); err != nil {
		return nil, from.explain(err)
	}
	c.warnOfWord("--state-dir", c.StateDir)
	c.warnOfWord("--audit-log", c.AuditLog)
	isGiven := func(setting string) bool { return onCommandLine(ctx, setting) || from.has(setting) }
	if !isGiven("admin-require-secret") {
		c.AdminRequireSecret = c.authenticatesClients()
	}
	c.DefaultStateDir = !isGiven("state-dir")
	if err := c.check(); err != nil {
		return nil, from.explain(explainOff(parser.Model, err))
	}
	counts, warnings := from.environment(parser.Model)
	c.Environment, c.Warnings = counts, slices.Concat(c.Warnings, warnings, c.ignoredVariables(ctx, environ))
	if c.Check == CheckConfig {
		c.Warnings = append(c.Warnings, c.checkWarnings()...)
	}
	return &c, nil
}

// check validates the values, and reads the files that they name.
func (c *Config) check() error {
	listen, err := address("--listen", c.Listen)
	if err != nil {
		return err
	}
	if c.Advertise == "" && listen.ip.Zone() != "" {
		return fmt.Errorf("--listen %s has a zone (%%%s), which is only valid on this machine, but clients get the address: give --advertise with one that they can reach", c.Listen, listen.ip.Zone())
	}
	var admin host
	if c.Admin != "" {
		if admin, err = address("--admin", c.Admin); err != nil {
			return err
		}
	}
	var web host
	if c.HTTP != "" {
		if web, err = address("--http", c.HTTP); err != nil {
			return err
		}
	}
	var forward host
	if c.ListenForward != "" {
		forward, err = address("--listen-forward", c.ListenForward)
		if err != nil {
			return err
		}
	}
	if err := c.parseTrustedProxies(); err != nil {
		return err
	}
	if c.Advertise != "" {
		host, port, err := net.SplitHostPort(c.Advertise)
		if err != nil || !protocol.ValidAddr([]byte(c.Advertise)) || port == "0" {
			return fmt.Errorf("--advertise %q is not an address that clients can connect to: want host:port or [ipv6]:port, port not 0", c.Advertise)
		}
		if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
			return fmt.Errorf("--advertise %s is the unspecified address: give the one at which clients reach this node", c.Advertise)
		}
	}
	if err := c.checkRanges(); err != nil {
		return err
	}
	if _, err := os.Stat(c.StateDir); err != nil && c.Durability == contract.Quorum && !filepath.IsAbs(c.StateDir) {
		c.Warnings = append(c.Warnings, "--state-dir "+c.StateDir+" is a relative path, so the node won't find its locks if you start it from another working directory: give an absolute path")
	}
	if c.StateDir, err = filepath.Abs(c.StateDir); err != nil {
		return fmt.Errorf("--state-dir: %w", err)
	}
	c.warnOfTemporaryStateDir()
	c.reloadable = c.sources() // before the files are read, to miss no change
	if err := c.readSecrets(); err != nil {
		return err
	}
	if err := cmp.Or(c.checkTLS(), c.checkAudit(), c.openAccounts()); err != nil {
		return err
	}
	if err := c.checkAdminProtected(admin); err != nil {
		return err
	}
	if err := c.checkProtected("--listen", c.Listen, listen); err != nil {
		return err
	}
	err = c.checkProtected("--listen-forward", c.ListenForward, forward)
	if err != nil {
		return err
	}
	if err := c.checkProtected("--http", c.HTTP, web); err != nil {
		return err
	}
	if err := c.checkCluster(listen); err != nil {
		return err
	}
	exposed := c.exposedAddress(listen, forward, web, admin)
	err = cmp.Or(c.checkEncrypted(exposed), c.checkStateDir(exposed))
	if err != nil {
		return err
	}
	forwardsOthers := c.ListenForward != "" && !forward.loopback
	servesOthersHTTP := c.HTTP != "" && !web.loopback
	c.warnOfSetup(!listen.loopback || forwardsOthers || servesOthersHTTP)
	return c.openTLS()
}
