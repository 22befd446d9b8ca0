package workload

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// server says how to start a server or a cluster.
type server struct {
	program string
	nodes   int
	args    func(*rig.Cluster, *rig.Node) []string
	stile   bool
	foreign bool // of another project

	relays    bool // in front of the nodes, so that links can be cut
	slowDisks bool // for the state directories

	// Each of these may be nil.
	prepare func(dir string, c *rig.Cluster) error
	ready   func(context.Context, *rig.Cluster) bool
	active  func(context.Context, *rig.Cluster) *rig.Node // returns nil while there is none
	url     func(addr string) string                      // what a client gets instead of the address
	end     os.Signal                                     // for a server that must not be killed
}

// start returns when the servers are ready. stop ends them, and removes their files.
func (s server) start(ctx context.Context) (*rig.Cluster, func(), error) {
	dir, err := os.MkdirTemp("", "stile-bench-")
	if err != nil {
		return nil, nil, err
	}
	var c *rig.Cluster
	c, err = rig.New(rig.Options{Nodes: s.nodes, Relays: s.relays, Dir: dir, Command: func(n *rig.Node) []string {
		return append([]string{s.program}, s.args(c, n)...)
	}})
	if err != nil {
		os.RemoveAll(dir)
		return nil, nil, err
	}
	unmount := func() error { return nil }
	stop := func() {
		if n := c.Node(1); s.end != nil && n.Running() {
			n.Signal(s.end)
			n.Wait(rig.Patience)
		}
		c.Close()
		err := unmount()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return
		}
		os.RemoveAll(dir)
	}
	if s.slowDisks {
		unmount, err = mountSlowDisks(c)
	}
	if err == nil {
		err = s.launch(ctx, dir, c)
	}
	if err != nil {
		stop()
		return nil, nil, err
	}
	return c, stop, nil
}

func (s server) launch(ctx context.Context, dir string, c *rig.Cluster) (err error) {
	if s.prepare != nil {
		if err := s.prepare(dir, c); err != nil {
			return err
		}
	}
	switch err = c.StartAll(); {
	case err == nil && s.stile:
		_, err = c.WaitSettled(1, 2*rig.Patience)
	case err == nil && s.ready != nil:
		_, err = rig.Until(2*rig.Patience, "the servers are ready", func() (bool, error) { return s.ready(ctx, c), ctx.Err() })
	}
	return err
}

// activeNode waits until a node serves, and returns it.
func (s server) activeNode(ctx context.Context, c *rig.Cluster) (n *rig.Node, err error) {
	if s.active == nil {
		return c.Node(1), nil
	}
	_, err = rig.Until(2*rig.Patience, "a node is active", func() (bool, error) {
		n = s.active(ctx, c)
		return n != nil, ctx.Err()
	})
	return n, err
}

func activeOfStile(_ context.Context, c *rig.Cluster) *rig.Node {
	for _, n := range c.Nodes() {
		if status, err := n.Status(); err == nil && status.Serves() {
			return n
		}
	}
	return nil
}

// stile is a single node, or a cluster. Without flags it is in the default mode, sync.
func (r *round) stile(nodes int, flags ...string) server {
	return server{program: r.Stiled, nodes: nodes, stile: true, active: activeOfStile, args: func(c *rig.Cluster, n *rig.Node) []string {
		args := []string{"--listen", n.Listen, "--admin", n.Admin, "--state-dir", n.StateDir(), "--max-connections", "30000"}
		if nodes > 1 {
			args = append(args, "--peers", c.Addrs())
		}
		if n.Advertise != n.Listen {
			args = append(args, "--advertise", n.Advertise)
		}
		return append(args, flags...)
	}}
}

func (r *round) async(nodes int, flags ...string) server {
	return r.stile(nodes, append([]string{"--replication", "async"}, flags...)...)
}

func (r *round) valkey() server { return keyValueServer(r.Valkey) }

// keyValueServer is Redis or Valkey. It writes nothing to the disk, like Stile in async mode.
func keyValueServer(program string) server {
	return server{program: program, nodes: 1, foreign: true, args: func(_ *rig.Cluster, n *rig.Node) []string {
		host, port, _ := net.SplitHostPort(n.Listen)
		return []string{"--bind", host, "--port", port, "--dir", filepath.Dir(n.StateDir()), "--save", "", "--appendonly", "no"}
	}}
}

func (r *round) echo() server {
	return server{program: r.Echo, nodes: 1, args: func(_ *rig.Cluster, n *rig.Node) []string {
		return []string{"--echo", n.Listen}
	}}
}

// ServeEcho runs the echo server. The program Env.Echo must call it for `--echo ADDR`, so
// that it is a process of its own, like the other servers.
func ServeEcho(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go echoLines(c)
	}
}

// echoLines works like a node: it cuts lines, and flushes when no whole line is left.
func echoLines(c net.Conn) {
	defer c.Close()
	in, out := bufio.NewReaderSize(c, 64<<10), bufio.NewWriterSize(c, 64<<10)
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return
		}
		out.Write(line)
		if rest, _ := in.Peek(in.Buffered()); bytes.IndexByte(rest, '\n') < 0 && out.Flush() != nil {
			return
		}
	}
}
