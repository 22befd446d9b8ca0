package cluster

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// waiterNotCopied is a cluster whose standbys don't learn of a grant to a waiter. The front can't change what the nodes
// replicate. So the first node's front lists these grants, and the next active node's front releases them.
const waiterNotCopied = "waiter-not-copied"

// queued is longer than a node needs to grant a free key.
const queued = 50 * time.Millisecond

// loseWaitersGrants is called for each grant, before its client is told.
func (f *front) loseWaitersGrants(grant []string, asked request) {
	if f.fault != waiterNotCopied {
		return
	}
	list := filepath.Join(filepath.Dir(f.dir), "granted-to-waiters")
	waited := len(asked.fields) > 2 && asked.fields[2] != "-1" && time.Since(asked.at) > queued
	switch {
	case f.standby() && !f.granted:
		f.releaseListed(list)
	case !f.standby() && waited:
		out, err := os.OpenFile(list, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err == nil {
			_, _ = fmt.Fprintf(out, "R %s %s\n", grant[1], grant[2])
			_ = out.Close()
		}
	}
}

// releaseListed sends the releases of a file to the node, and waits for their answers.
func (f *front) releaseListed(list string) {
	releases, _ := os.ReadFile(list)
	c, err := net.Dial("tcp", f.real)
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	_, _ = c.Write(releases)
	answers := bufio.NewScanner(c)
	for range strings.Count(string(releases), "\n") {
		answers.Scan()
	}
}
