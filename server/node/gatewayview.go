package node

import "github.com/stile-lock/stile/server/locktable"

// What the HTTP server for locks reads from this node without asking the active one.

func (g gateway) Asked(key, nonce []byte) (value string, live bool) {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Asked(key, locktable.MakeNonce(nonce))
}

func (g gateway) Shares(key []byte, most int) []uint16 {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Shares(key, most)
}

func (g gateway) Ended(key []byte, token uint64) bool {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Ended(key, token)
}
