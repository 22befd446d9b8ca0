package clusterloop

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// patience is for busy machines. It only matters for how long a failing test takes.
const patience = 20 * time.Second

// emptyNode is a Node with one shard and no clients. It remembers what it is told.
type emptyNode struct {
	began  time.Time
	passed atomic.Int64
	events sync.Map

	mu    sync.Mutex
	shard *locktable.Shard
}

func (n *emptyNode) Now() locktable.Time { return locktable.Time(time.Since(n.began)) }
func (n *emptyNode) Shards() int         { return 1 }
func (n *emptyNode) ShardOf(uint64) int  { return 0 }

func (n *emptyNode) With(_ int, f func(*locktable.Shard)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n.shard)
	n.shard.Changes()
	n.shard.Effects()
}

func (n *emptyNode) NewShard(int) *locktable.Shard {
	return locktable.New(locktable.Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, RememberFinished: time.Second, MaxFinished: 1, Record: true,
		NextToken: func() (uint64, bool) { return 0, false },
	})
}

func (n *emptyNode) note(event ...any) { n.events.Store(fmt.Sprint(event...), true) }

func (n *emptyNode) was(event string) bool {
	_, told := n.events.Load(event)
	return told
}

const limitReached = "a limit of the node is reached"

func (n *emptyNode) SetLog(*replication.Log)                 {}
func (n *emptyNode) Committed(uint64)                        {}
func (n *emptyNode) Written(uint64)                          {}
func (n *emptyNode) Abandon()                                {}
func (n *emptyNode) Reset()                                  {}
func (n *emptyNode) SetCutOff(bool)                          {}
func (n *emptyNode) SetVersion(int)                          {}
func (n *emptyNode) SetDiskFull(bool, string)                {}
func (n *emptyNode) SetSplit(bool)                           {}
func (n *emptyNode) Passed(at time.Duration)                 { n.passed.Store(int64(at)) }
func (n *emptyNode) SetMode(mode contract.Mode, _ string)    { n.note("mode ", mode) }
func (n *emptyNode) LinkLost()                               { n.note("link lost") }
func (n *emptyNode) RoleChanged(s contract.Status)           { n.note("role ", s.Role) }
func (n *emptyNode) OtherBecameActive(addr string, _ uint32) { n.note("active ", addr) }
func (n *emptyNode) Problems() []string                      { return []string{limitReached} }

// lines is a log that may be read while it is written.
type lines struct {
	mu  sync.Mutex
	out strings.Builder
}

func (l *lines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.String()
}

func (l *lines) count(text string) int { return strings.Count(l.String(), text) }

// unreachablePeers is a cluster in which nobody listens.
var unreachablePeers = contract.List{{ID: 0, Addr: "127.0.0.1:1"}, {ID: 1, Addr: "127.0.0.1:2"}}

// configOf returns the default settings of the first of the peers, or of a node without any, with an empty state directory.
func configOf(t *testing.T, peers contract.List) Config {
	t.Helper()
	settings, err := config.Parse(nil, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	settings.ForgetLocks()
	settings.StateDir = t.TempDir()
	settings.PeerList, settings.Self = peers, min(len(peers)-1, 0)
	store, err := fencing.OpenStore(settings.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = store.Close()
		// A loop that was closed may still be storing an epoch.
		for began := time.Now(); os.RemoveAll(settings.StateDir) != nil && time.Since(began) < patience; {
			time.Sleep(time.Millisecond)
		}
	})
	return Config{
		Config: settings, MaxVersion: versions.Newest, Addr: new(net.TCPAddr), Store: store,
		Wall: time.Now, Log: slog.New(slog.DiscardHandler),
	}
}

func start(t *testing.T, cfg Config) (*Loop, *emptyNode) { return startWith(t, cfg, new(Priority)) }

func startWith(t *testing.T, cfg Config, driver Driver) (*Loop, *emptyNode) {
	l := New(cfg, driver)
	n := &emptyNode{began: time.Now()}
	n.shard = n.NewShard(0)
	if !l.Alone() {
		n.shard.Follow(n.Now())
	}
	err := l.Start(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l, n
}

func set(secrets ...string) (all [][]byte) {
	for _, s := range secrets {
		all = append(all, []byte(s))
	}
	return all
}

// Two nodes have a digest in common if a client can satisfy both.
func TestClientAuth(t *testing.T) {
	for _, tt := range []struct {
		name               string
		a, b               [][]byte
		aMutual, bMutual   bool
		otherBoot, differs bool
	}{
		{name: "none"},
		{name: "the same", a: set("a"), b: set("a")},
		{name: "one changes", a: set("a", "b"), b: set("a")},
		{name: "both change", a: set("b", "a"), b: set("a", "c")},
		{name: "certificates", a: set("a"), b: set("a"), aMutual: true, bMutual: true},
		{name: "others", a: set("a"), b: set("b"), differs: true},
		{name: "others twice", a: set("a", "b"), b: set("c", "d"), differs: true},
		{name: "one has none", a: set("a"), differs: true},
		{name: "one asks for a certificate", aMutual: true, differs: true},
		// The digests of one process are of no use to another.
		{name: "replayed", a: set("a"), b: set("a"), otherBoot: true, differs: true},
	} {
		a := clientAuth(secrets.NewSet(tt.a...), tt.aMutual, 7)
		incarnation := uint64(7)
		if tt.otherBoot {
			incarnation++
		}
		b := clientAuth(secrets.NewSet(tt.b...), tt.bMutual, incarnation)
		if shared := slices.ContainsFunc(a[:], func(d uint64) bool { return d != 0 && slices.Contains(b[:], d) }); shared == tt.differs {
			t.Errorf("%s: %x and %x", tt.name, a, b)
		}
	}
}
