package workload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/relay"
)

// stage has what runs through all rounds, so that it stays warm. Each thing starts at its first use.
type stage struct {
	ctx      context.Context
	fail     context.CancelCauseFunc
	clusters map[string]*rig.Cluster
	relays   map[string]*relay.Relay // by their targets
	programs map[string]*program
	delay    time.Duration // of the relays
	secrets  *secrets      // nil until a workload needs TLS
	stops    []func()
}

func newStage(ctx context.Context, fail context.CancelCauseFunc) *stage {
	ctx, cancel := context.WithCancel(ctx)
	return &stage{
		ctx: ctx, fail: fail, stops: []func(){cancel},
		clusters: map[string]*rig.Cluster{}, relays: map[string]*relay.Relay{}, programs: map[string]*program{},
	}
}

// close ends the relays and kills the programs first, so that none reports the end of a server.
func (s *stage) close() {
	for _, stop := range s.stops {
		stop()
	}
}

// address returns the address of the active node. Clients get no other, so that all talk to the node that decides.
func (s *stage) address(name string, of server) (string, error) {
	if s.clusters[name] == nil {
		c, stop, err := of.start(s.ctx)
		if err != nil {
			return "", err
		}
		s.clusters[name], s.stops = c, append(s.stops, stop)
	}
	n, err := of.activeNode(s.ctx, s.clusters[name])
	if err != nil {
		return "", err
	}
	if of.url != nil {
		return of.url(n.Listen), nil
	}
	return n.Listen, nil
}

func (s *stage) relayTo(target string) (r *relay.Relay, err error) {
	if r = s.relays[target]; r == nil {
		r, err = relay.Start(s.ctx, target, s.delay, func(err error) { s.fail(fmt.Errorf("the relay to %s: %w", target, err)) })
		s.relays[target] = r
	}
	return r, err
}

// roundTrip measures a relay to the echo server.
func (s *stage) roundTrip(echo string) (time.Duration, error) {
	delete(s.relays, echo) // it may have an earlier delay
	r, err := s.relayTo(echo)
	if err != nil {
		return 0, err
	}
	return relay.RoundTrip(r.Addr)
}

// calibrate sets the delay that gives a round trip, together with what the kernel and the relay take.
func (s *stage) calibrate(echo string, want time.Duration) error {
	s.delay = want / 2
	for range 3 {
		got, err := s.roundTrip(echo)
		if err != nil {
			return err
		}
		s.delay = max(0, s.delay+want-got)
	}
	return nil
}

// program is a running speed program.
type program struct {
	cmd      *exec.Cmd
	in       io.Writer
	out      *bufio.Scanner
	versions []string
}

func (s *stage) program(command []string) (*program, error) {
	name := strings.Join(command, " ")
	if p := s.programs[name]; p != nil {
		return p, nil
	}
	cmd := exec.CommandContext(s.ctx, command[0], command[1:]...)
	cmd.Env, cmd.Stderr = append(rig.Environ(), "PYTHONPATH=client/python/src"), os.Stderr
	if s.secrets != nil {
		cmd.Env = append(cmd.Env, "SSL_CERT_FILE="+s.secrets.caFile(), "NODE_EXTRA_CA_CERTS="+s.secrets.caFile())
	}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w: `make bench-peers` builds the speed programs", err)
	}
	s.stops = slices.Insert(s.stops, 1, func() { _ = cmd.Wait() })
	p := &program{cmd: cmd, in: in, out: bufio.NewScanner(out)}
	first, err := p.line(0)
	if err != nil {
		return nil, err
	}
	p.versions, s.programs[name] = strings.Split(first, ", "), p
	return p, nil
}

// line reads a line that is due in d.
func (p *program) line(d time.Duration) (string, error) {
	limit := time.AfterFunc(d+time.Minute, func() { _ = p.cmd.Process.Kill() })
	if ok := p.out.Scan(); !limit.Stop() {
		return "", fmt.Errorf("%s was a minute late with its answer", p.cmd)
	} else if !ok {
		return "", fmt.Errorf("%s ended without an answer: see its output above", p.cmd)
	}
	return p.out.Text(), nil
}

// turn is a line to a speed program.
type turn struct {
	style, library, addr string
	callers              int
}

// take returns the blocks per second, and the worst wait in milliseconds.
func (p *program) take(t turn, d time.Duration) (rate, worst float64, err error) {
	if _, err := fmt.Fprintln(p.in, t.style, t.library, t.addr, t.callers, d.Milliseconds()); err != nil {
		return 0, 0, fmt.Errorf("%s: %w", p.cmd, err)
	}
	line, err := p.line(d)
	if err != nil {
		return 0, 0, err
	}
	if _, err := fmt.Sscan(line, &rate, &worst); err != nil || !(rate > 0) {
		return 0, 0, fmt.Errorf("%s answers %q, not a rate and a wait", p.cmd, line)
	}
	return rate, worst, nil
}
