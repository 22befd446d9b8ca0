package clusterloop

import (
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

var namedPeers = contract.List{{ID: 0, Addr: "a:1"}, {ID: 1, Addr: "b:1"}}

func emptyPeerAddresses(dir string) *peerAddresses {
	return &peerAddresses{path: filepath.Join(dir, peerAddressesFile), last: map[string]netip.Addr{}}
}

func TestPeerAddressesOutlastARestart(t *testing.T) {
	dir, ip := t.TempDir(), netip.MustParseAddr("2001:db8::1")
	before := emptyPeerAddresses(dir)
	before.note("b:1", ip)
	before.note("removed:1", ip)
	err := before.store()
	if err != nil {
		t.Fatal(err)
	}
	after := emptyPeerAddresses(dir)
	stored, err := after.load(namedPeers)
	if err != nil || stored["b:1"] != ip || !maps.Equal(after.last, map[string]netip.Addr{"b:1": ip}) {
		t.Errorf("it reads %v, %v, and keeps %v", stored, err, after.last)
	}
}

// Whatever the file has, what is kept of it can be stored and read again.
func FuzzPeerAddresses(f *testing.F) {
	for _, text := range []string{`{"b:1":"192.0.2.1"}`, `{"a:1":"fe80::1%eth0","b:1":""}`, `{"b:1":"x"}`, `null`, `[`, ``} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		dir := t.TempDir()
		first, second := emptyPeerAddresses(dir), emptyPeerAddresses(dir)
		err := os.WriteFile(first.path, text, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := first.load(namedPeers)
		if err != nil && len(stored)+len(first.last) > 0 {
			t.Fatalf("%v, and yet it has %v and %v", err, stored, first.last)
		}
		err = first.store()
		if err != nil {
			t.Fatal(err)
		}
		_, err = second.load(namedPeers)
		if err != nil || !maps.Equal(first.last, second.last) {
			t.Errorf("%v became %v, %v", first.last, second.last, err)
		}
	})
}
