package workload

import (
	"bufio"
	"bytes"
	"net"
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
}

// stile is a single node, or a cluster.
func (r *round) stile(nodes int, flags ...string) server {
	return server{program: r.Stiled, nodes: nodes, stile: true, args: func(c *rig.Cluster, n *rig.Node) []string {
		args := []string{"--listen", n.Listen, "--admin", n.Admin, "--state-dir", n.StateDir(), "--max-connections", "30000"}
		if nodes > 1 {
			args = append(args, "--peers", c.Addrs())
		}
		return append(args, flags...)
	}}
}

// redis writes nothing to the disk, like Stile.
func (r *round) redis() server {
	return server{program: r.Redis, nodes: 1, foreign: true, args: func(_ *rig.Cluster, n *rig.Node) []string {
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
