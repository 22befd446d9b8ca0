package cluster

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Bulk acquires distinct keys as fast as a node grants them, and releases every
// second one. Lost then counts the changes that another node lacks.
type Bulk struct {
	prefix string
	conns  []*bulkConn
	wg     sync.WaitGroup
}

type bulkConn struct {
	*rig.Conn
	window chan struct{}
	keys   map[string]*bulkKey
}

type bulkKey struct {
	token    uint64
	released bool // the release was answered
	asked    bool // the release was sent
}

// bulkLease outlasts every test.
const bulkLease = 5 * time.Minute

// StartBulk opens conns connections to the node, each with up to window unanswered
// requests.
func StartBulk(n *rig.Node, prefix string, conns, window int) (*Bulk, error) {
	b := &Bulk{prefix: prefix}
	for i := range conns {
		conn, err := rig.Dial(n.Advertise)
		if err != nil {
			b.Stop()
			return nil, err
		}
		c := &bulkConn{conn, make(chan struct{}, window), map[string]*bulkKey{}}
		b.conns = append(b.conns, c)
		b.wg.Go(func() { c.ask(fmt.Sprintf("%s/%d", prefix, i)) })
		b.wg.Go(c.read)
	}
	return b, nil
}

func (c *bulkConn) ask(prefix string) {
	for i := 0; ; i++ {
		c.window <- struct{}{}
		if c.Send("A %s/%d -1 %g", prefix, i, bulkLease.Seconds()) != nil {
			return
		}
	}
}

// read owns c.keys until it returns.
func (c *bulkConn) read() {
	defer c.Close()
	granted := 0
	for {
		line, err := c.Read(rig.Patience)
		if err != nil {
			break
		}
		if key, token, ok := rig.Granted(line); ok {
			k := &bulkKey{token: token}
			c.keys[key] = k
			if granted++; granted%2 == 0 {
				k.asked = true
				if c.Send("R %s %d", key, token) != nil {
					break
				}
				continue
			}
		} else if f := strings.Fields(line); f[0] == "R" {
			c.keys[f[1]].released = true
		}
		<-c.window
	}
	// Unblock ask.
	go func() {
		for range c.window {
		}
	}()
}

// Stop closes the connections and waits for their goroutines.
func (b *Bulk) Stop() {
	for _, c := range b.conns {
		c.Close()
	}
	b.Wait()
}

// Wait waits until the connections have ended.
func (b *Bulk) Wait() {
	b.wg.Wait()
	for _, c := range b.conns {
		close(c.window)
	}
}

// Lost counts the changes that one node answered and another one lacks.
type Lost struct {
	Grants, Releases         int // that were answered
	LostGrants, LostReleases int
}

// Lost checks every key at the node, and releases the held ones.
func (b *Bulk) Lost(n *rig.Node) (l Lost, err error) {
	conn, err := rig.Dial(n.Advertise)
	if err != nil {
		return l, err
	}
	defer conn.Close()
	const batch = 500
	var lines []string
	flush := func() error {
		for _, line := range lines {
			if err := conn.Send("%s", line); err != nil {
				return err
			}
		}
		for range lines {
			answer, err := conn.Read(rig.Patience)
			if err != nil {
				return err
			}
			switch {
			case len(answer) > 4 && answer[:4] == "E R ":
				l.LostGrants++
			case answer[0] == 'T':
				l.LostReleases++
			case answer[0] == 'M' || answer[0] == 'E':
				return fmt.Errorf("node %d answered %q", n.ID, answer)
			}
		}
		lines = lines[:0]
		return nil
	}
	for _, c := range b.conns {
		for key, k := range c.keys {
			switch {
			case k.released:
				l.Grants++
				l.Releases++
				lines = append(lines, fmt.Sprintf("A %s -1 0.01", key))
			case !k.asked:
				l.Grants++
				lines = append(lines, fmt.Sprintf("R %s %d", key, k.token))
			}
			if len(lines) == batch {
				if err := flush(); err != nil {
					return l, err
				}
			}
		}
	}
	return l, flush()
}
