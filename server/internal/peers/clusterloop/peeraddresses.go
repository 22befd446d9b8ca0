package clusterloop

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// peerAddressesFile has the IP address at which each peer with a host name was last reached, as a JSON
// object. With it a restarted node finds its cluster while name lookups fail. Releases that don't know
// the file ignore it.
const peerAddressesFile = "peer-addresses"

// peerAddresses keeps that file.
type peerAddresses struct {
	path    string
	changed chan struct{}

	mu   sync.Mutex
	last map[string]netip.Addr // by the host:port of a peer
}

// rememberAddresses gives the transport the stored addresses, and stores those that it reports.
func (l *Loop) rememberAddresses(tc *transport.Config) {
	if l.cfg.Self < 0 {
		return
	}
	a := &peerAddresses{path: filepath.Join(l.cfg.StateDir, peerAddressesFile), changed: make(chan struct{}, 1), last: map[string]netip.Addr{}}
	stored, err := a.load(l.peers)
	if err != nil {
		l.cfg.Log.Warn("the peers' last addresses can't be read: they are stored again when the peers are reached",
			slog.String("file", a.path), slog.Any("error", err))
	}
	tc.LastAddresses, tc.Reached = stored, a.note
	l.writers.Go(func() { a.storeChanges(l.quit, l.cfg.Log) })
}

// load reads the file, and forgets the nodes that are no longer listed.
func (a *peerAddresses) load(peers contract.List) (stored map[string]netip.Addr, err error) {
	text, err := disk.ReadFile(a.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, access.InStateDir(err, filepath.Dir(a.path))
	}
	err = json.Unmarshal(text, &stored)
	if err != nil {
		return nil, err
	}
	for _, p := range peers {
		if stored[p.Addr].IsValid() {
			a.last[p.Addr] = stored[p.Addr]
		}
	}
	return stored, nil
}

func (a *peerAddresses) note(addr string, at netip.Addr) {
	a.mu.Lock()
	a.last[addr] = at
	a.mu.Unlock()
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

func (a *peerAddresses) storeChanges(quit <-chan struct{}, log *slog.Logger) {
	for {
		select {
		case <-quit:
			return
		case <-a.changed:
		}
		err := a.store()
		if err != nil {
			log.Warn("the peers' addresses can't be stored: after a restart this node needs name lookups to find its peers",
				slog.String("file", a.path), slog.Any("error", err))
		}
	}
}

func (a *peerAddresses) store() error {
	a.mu.Lock()
	text, err := json.Marshal(a.last)
	a.mu.Unlock()
	if err != nil {
		return err
	}
	err = disk.Replace(a.path, append(text, '\n'))
	return access.InStateDir(err, filepath.Dir(a.path))
}
