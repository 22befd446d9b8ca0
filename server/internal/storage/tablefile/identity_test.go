package tablefile

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// The latest release reads only the plain format, and may take the directory until the version has risen.
func TestIdentityIsStoredOnceTheVersionHasRisen(t *testing.T) {
	r := newRig(t)
	version := versions.GuardedTable - 1
	r.file.cfg.Version = func() int { return version }
	identity := cluster.Identity{ID: 7, Peers: "a:1#0,b:1#1", AwaitsFirst: true}
	r.file.Note(cluster.Note{Serial: 1, Identity: identity})
	r.grant("before", time.Hour)
	r.settle()
	must(t, wal.Read(r.disk, func(batch []byte) {
		if batch[0] != plainFormat {
			t.Errorf("a batch has the format %d before the rise", batch[0])
		}
	}))

	version++
	r.settle()
	saved := r.start()
	if saved.Note.Identity != identity || len(r.held) != 1 {
		t.Errorf("the files have the identity %+v, and the locks %v", saved.Note.Identity, r.held)
	}
}
