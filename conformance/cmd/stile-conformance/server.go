package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/steps/cluster"
	"github.com/stile-lock/stile/conformance/steps/server"
)

type serverCommand struct {
	Addr   string `xor:"target" required:"" placeholder:"HOST:PORT" help:"The server's address. The server may be in use: the suite acquires only keys below conformance/, and releases them all, also after a failure or Ctrl+C. Up to eleven keys get long leases, as long as the server allows. The other leases last at most 5 s."`
	Launch string `xor:"target" required:"" placeholder:"TEMPLATE" help:"Certify a cluster: the command that starts one node. The suite starts two or three, and stops, pauses, kills and partitions them. Clusters have their own certificate; use --addr to certify the answers of one node."`

	FailoverWithin time.Duration `default:"${failover}" help:"With --launch: how long a failover may take (${default})."`
	StartWithin    time.Duration `default:"${start}" help:"With --launch: how long a cluster may take from its start until it serves (${default})."`
	NodeLogs       string        `placeholder:"DIR" help:"With --launch: save the nodes' stderr, one file per scenario."`

	SecretFile string         `type:"existingfile" placeholder:"FILE" help:"File with the secret that the server asks for."`
	TLS        bool           `name:"tls" help:"Speak TLS."`
	TLSCA      string         `name:"tls-ca" type:"existingfile" placeholder:"FILE" help:"Certificates (PEM) of the authorities to trust; implies --tls. Default: the system's."`
	TLSName    string         `name:"tls-name" placeholder:"HOST" help:"Name that the server's certificate must have; implies --tls. Default: that of --addr."`
	TLSCert    string         `name:"tls-cert" type:"existingfile" placeholder:"FILE" help:"Certificate (PEM) to show to the server; implies --tls."`
	TLSKey     string         `name:"tls-key" type:"existingfile" placeholder:"FILE" help:"The private key (PEM) of --tls-cert."`
	HTTP       string         `name:"http" placeholder:"HOST:PORT" help:"The server's address for locks over HTTP, to certify the profile http."`
	Limits     map[string]int `mapsep:"," placeholder:"NAME=N,…" help:"Limits of the server to test, which disturbs its other clients: ${limits}."`

	AccountSecretFile string `type:"existingfile" placeholder:"FILE" help:"File with the secret of an account, to certify the profile accounts. Nobody else may use the account, whose settings must be {${account}}."`

	common `embed:""`
}

func limitsHelp() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(server.LimitNames)) {
		list = append(list, name+" ("+server.LimitNames[name]+")")
	}
	return strings.Join(list, ", ")
}

// Help is printed below the flags.
func (*serverCommand) Help() string {
	var b strings.Builder
	b.WriteString("With --launch, the template is the command line of a node. The suite runs it without a shell, but quotes and backslashes work as in a shell. " +
		"A wrapper has to exec the node or to pass SIGTERM and SIGINT on; SIGKILL, SIGSTOP and SIGCONT go to the whole process group. " +
		"Nodes don't inherit STILE_ variables. The placeholders are:\n\n")
	for _, p := range cluster.Placeholders {
		fmt.Fprintf(&b, "{%s}: %s.\n\n", p.Name, p.Meaning)
	}
	b.WriteString("An example: " + example + "\n\n" +
		"A node should dial the others from the loopback address it listens on: the proxies between the nodes identify it by that address, to cut one pair or one direction. " +
		"Otherwise the scenarios about partitions are not judged. Standbys must have the lock table within half a second after a node becomes active.")
	return b.String()
}

const example = "stiled --listen {listen} --advertise {advertise} --peers {peers} --state-dir {state_dir} --admin=off"

func (c *serverCommand) Run(ctx context.Context) error {
	o := server.Options{Addr: c.Addr, Limits: c.Limits, HTTP: c.HTTP}
	for name, n := range c.Limits {
		if server.LimitNames[name] == "" {
			return fmt.Errorf("--limits: there is no %q; there are %s", name, limitsHelp())
		}
		if n < 1 {
			return fmt.Errorf("--limits %s=%d: give 1 or more", name, n)
		}
	}
	if n := c.Limits["held"]; n > server.MaxHeld {
		return fmt.Errorf("--limits held=%d: the suite can't take so many locks within their lease; start the server with a limit of at most %d", n, server.MaxHeld)
	}
	var err error
	if o.Secret, err = secretIn("--secret-file", c.SecretFile); err != nil {
		return err
	}
	if o.AccountSecret, err = secretIn("--account-secret-file", c.AccountSecretFile); err != nil {
		return err
	}
	if c.Launch != "" {
		return c.launch(ctx, o.Secret)
	}
	if o.TLS, err = c.tls(); err != nil {
		return err
	}
	return c.common.run(ctx, server.Half(o))
}

// secretIn returns the secret in a file, "" if no file is named.
func secretIn(flag, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := os.ReadFile(file)
	secret := strings.TrimSpace(string(text))
	if err == nil && secret == "" {
		err = fmt.Errorf("%s: %s is empty", flag, file)
	}
	return secret, err
}

func (c *serverCommand) wantsTLS() bool {
	return c.TLS || c.TLSCA != "" || c.TLSName != "" || c.TLSCert != "" || c.TLSKey != ""
}

// tls returns the TLS configuration, or nil for plain TCP.
func (c *serverCommand) tls() (*tls.Config, error) {
	if !c.wantsTLS() {
		return nil, nil
	}
	cfg := &tls.Config{ServerName: c.TLSName, MinVersion: tls.VersionTLS12}
	if c.TLSCA != "" {
		pem, err := os.ReadFile(c.TLSCA)
		if err != nil {
			return nil, err
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--tls-ca: %s has no certificate", c.TLSCA)
		}
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		return nil, errors.New("--tls-cert and --tls-key go together: the certificate and its private key")
	}
	if c.TLSCert != "" {
		pair, err := tls.LoadX509KeyPair(c.TLSCert, c.TLSKey)
		if err != nil {
			return nil, fmt.Errorf("--tls-cert %s, --tls-key %s: %w", c.TLSCert, c.TLSKey, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

func (c *serverCommand) launch(ctx context.Context, secret string) error {
	if c.wantsTLS() || len(c.Limits) > 0 {
		return errors.New("--tls… and --limits apply to one server: use them with --addr, not with --launch")
	}
	if c.HTTP != "" {
		return errors.New("--http applies to one server: use it with --addr, not with --launch")
	}
	if c.AccountSecretFile != "" {
		return errors.New("--account-secret-file applies to one server: use it with --addr, not with --launch")
	}
	if err := rig.Supported(); err != nil {
		return fmt.Errorf("--launch: %w", err)
	}
	template, err := cluster.ParseTemplate(c.Launch)
	if err != nil {
		return fmt.Errorf("--launch: %w", err)
	}
	return c.common.run(ctx, cluster.Half(cluster.Options{
		Launch: template, Secret: secret, FailoverWithin: c.FailoverWithin, StartWithin: c.StartWithin, Logs: c.NodeLogs,
	}))
}
