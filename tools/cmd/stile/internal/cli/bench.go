package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/plaintext"
	"github.com/stile-lock/stile/tools/internal/load"
)

type benchCommand struct {
	Driver string `enum:"client,raw,nonce" default:"client" help:"How to send requests (${default}). client uses the Go client, which finds the active node. raw speaks the bare protocol to one address. nonce is like raw, but gives each acquire a unique id."`
	load.Plan
	JSON string `type:"path" placeholder:"FILE" help:"Also write the result as JSON. With -, write only JSON, to the standard output."`
}

// Help is shown by --help, and in the man page.
func (*benchCommand) Help() string {
	return `It acquires and releases keys that start with stile-bench/, as fast as it can or at --rate, and prints throughput and latency. A wrong or missing answer ends the run. Losing the server also ends the run, unless --driver client finds another server within --retry-for. After Ctrl+C it releases its locks and prints what it has measured. The load slows down other clients: do not run it in production.

To compare with other servers, see tools/bench in the repository.`
}

func (k *benchCommand) Run(a *app) error {
	// The parser has made the path absolute. The name of the working directory may be anything.
	wd, _ := os.Getwd()
	if err := checkPath("--json", strings.TrimPrefix(k.JSON, wd+string(os.PathSeparator))); err != nil {
		return err
	}
	driver, err := k.driver(a)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(a.ctx, syscall.SIGINT, syscall.SIGTERM)
	res, err := driver.Run(ctx, k.Plan)
	stop() // the output may block, and then a signal must end stile
	if res == nil {
		return err
	}
	return cmp.Or(err, k.write(a.Out, res))
}

func (k *benchCommand) driver(a *app) (load.Driver, error) {
	credentials := a.firstCredentials()
	secret, cfg, err := credentials.secret, credentials.tls, credentials.err
	switch {
	case err != nil:
		return nil, err
	case k.Driver == "client":
		options := []client.Option{client.RetryFor(a.retryFor(5 * time.Second))}
		if secret != "" {
			options = append(options, client.Secret(secret))
		}
		if cfg != nil {
			options = append(options, client.TLS(cfg))
		}
		if a.Plaintext {
			options = append(options, client.Plaintext())
		}
		return load.Client{Addrs: a.addrs(), Options: options}, nil
	case strings.Contains(a.addrs(), ","):
		return nil, failed(ExitFailure, "--driver %s loads one server: give the address of the active node with --addrs; `stile status` tells which it is", k.Driver)
	case cfg != nil:
		return nil, failed(ExitFailure, "--driver %s speaks no TLS: use --driver client", k.Driver)
	}
	addr := a.addrs()
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(strings.Trim(addr, "[]"), "5625")
	}
	if secret != "" && !a.Plaintext {
		addr, err = localTarget(a.ctx, addr)
	}
	if errors.Is(err, plaintext.ErrRefused) {
		return nil, failed(ExitFailure, "%s: %w: use --driver client with TLS, or on a trusted network give --plaintext", a.addrs(), plaintext.ErrRefused)
	}
	return load.Raw{Addr: addr, Wire: load.Stile{Secret: secret, Nonces: k.Driver == "nonce"}}, err
}

// localTarget returns the loopback address at which a server answers, so that no later lookup leads the secret elsewhere.
func localTarget(ctx context.Context, addr string) (string, error) {
	dialer := plaintext.Dialer()
	dialer.Timeout = 5 * time.Second
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	return conn.RemoteAddr().String(), nil
}

func (k *benchCommand) write(out io.Writer, res *load.Result) error {
	if k.JSON == "-" {
		return json.NewEncoder(out).Encode(res)
	}
	res.Print(out)
	if k.JSON == "" {
		return nil
	}
	content, err := json.Marshal(res)
	if err != nil {
		return err
	}
	return os.WriteFile(k.JSON, content, 0o666)
}
