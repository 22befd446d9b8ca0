package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// emptyNodeElected is a cluster that loses its table if a node restarts while an election waits for a silent node. The
// front can't change an election. So the restarted node's front leaves a mark, and from then on all fronts use other keys.
const emptyNodeElected = "empty-node-elected"

// The keys before and after the loss. They have the same length, because a key may be as long as the grammar allows.
const (
	keysBefore = "conformance/"
	keysAfter  = "Conformance/"
)

func (f *front) lossMark() string { return filepath.Join(filepath.Dir(f.dir), "table-lost") }

// losesTable reports whether the fault is one that leaves the lossMark.
func (f *front) losesTable() bool {
	return f.fault == emptyNodeElected || f.fault == restartedNotCopied
}

// hasRunBefore is called before the node starts.
func (f *front) hasRunBefore() bool {
	_, err := os.Stat(filepath.Join(f.dir, "node"))
	return err == nil
}

// meetElection is called before the node starts.
func (f *front) meetElection() {
	if !f.hasRunBefore() {
		return
	}
	for _, peer := range f.peers {
		go func() {
			if peer != f.self && isSilent(peer) {
				_ = os.WriteFile(f.lossMark(), nil, 0o644)
			}
		}()
	}
}

// isSilent reports whether a peer neither answers a ping nor ends the connection.
func isSilent(peer string) bool {
	c, err := net.Dial("tcp", peer)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(pause))
	_, _ = fmt.Fprintln(c, "P election")
	_, err = bufio.NewReader(c).ReadString('\n')
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// keyAtNode returns the key by which the node knows a client's key.
func (f *front) keyAtNode(key string) string {
	_, err := os.Stat(f.lossMark())
	if err != nil {
		return key
	}
	return strings.Replace(key, keysBefore, keysAfter, 1)
}
