package node

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

func FuzzAnnouncement(f *testing.F) {
	ours, other := secrets.NewSet([]byte("ours")), secrets.NewSet([]byte("other"))
	for _, text := range []string{"192.0.2.7", "2001:db8:1111:2222:3333:4444:5555:6666"} {
		caller := netip.MustParseAddr(text)
		word := announcement(ours.Keys()[0], caller)
		got, ok := parseAnnouncement(ours, word)
		if !ok || got != caller || !protocol.ValidKey(word) {
			f.Errorf("%s is read as %v, %t", word, got, ok)
		}
		f.Add(word)
		f.Add(bytes.Replace(word, []byte("2"), []byte("1"), 1))
		f.Add(announcement(other.Keys()[0], caller))
		f.Add(announcement(nil, caller))
	}
	f.Fuzz(func(t *testing.T, word []byte) {
		caller, ok := parseAnnouncement(ours, word)
		if ok && !bytes.Equal(word, announcement(ours.Keys()[0], caller)) {
			t.Errorf("%q is taken for %v", word, caller)
		}
	})
}
