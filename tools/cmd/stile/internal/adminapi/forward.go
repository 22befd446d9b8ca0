package adminapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// nodeHeader names the node that is to answer.
const nodeHeader = "Stile-Node"

// forActive returns the header of a request that the active node answers best.
func (c *Client) forActive() http.Header {
	if !c.Forward {
		return http.Header{}
	}
	return http.Header{nodeHeader: {"active"}}
}

// Histories requests the history of every node of the cluster. Nodes that are missing in Addrs are asked through
// another node.
func (c *Client) Histories(ctx context.Context, q HistoryQuery) []Answer[History] {
	nodes := All(ctx, c, c.Status)
	type way struct {
		addr string
		id   int
	}
	var ways []way
	add := func(addr string, id int) {
		if !slices.ContainsFunc(ways, func(w way) bool { return w.id == id }) {
			ways = append(ways, way{addr, id})
		}
	}
	var failed []Answer[History]
	for _, n := range nodes {
		if n.Got == nil {
			failed = append(failed, Answer[History]{Addr: n.Addr, Err: n.Err, At: n.At})
		} else {
			ways = append(ways, way{n.Addr, n.Got.Cluster.ID})
		}
	}
	for _, n := range nodes {
		if n.Got == nil || len(n.Got.Cluster.Peers) < len(nodes) { // Addrs has as many entries as there are nodes
			continue
		}
		for _, peer := range n.Got.Cluster.Peers {
			add(n.Addr, peer.ID)
		}
	}
	answers := make([]Answer[History], len(ways))
	var wg sync.WaitGroup
	for i, w := range ways {
		wg.Go(func() {
			// Each request names its node, because a balancer may pass it to any node.
			h, err := c.history(ctx, http.Header{nodeHeader: {strconv.Itoa(w.id)}}, w.addr, q)
			answers[i] = Answer[History]{Addr: w.addr, Err: err, At: time.Now()}
			if err == nil {
				answers[i].Got = h
			}
		})
	}
	wg.Wait()
	return append(answers, failed...)
}
