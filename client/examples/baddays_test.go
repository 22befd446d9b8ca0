package examples

import (
	"database/sql"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/server/stiletest"
)

// says waits until the program has written the text.
func (p *program) says(t *testing.T, text string) {
	t.Helper()
	until(t, "it says "+text, func() bool { return strings.Contains(p.text(), text) })
}

// failsWith waits for the program's end, which must be a failure with that reason.
func (p *program) failsWith(t *testing.T, reason string) {
	t.Helper()
	if p.wait(t) || !strings.Contains(p.text(), reason) {
		t.Errorf("it has ended with %v, want a failure with %q", p.cmd.ProcessState, reason)
	}
}

func dial(t *testing.T, node *stiletest.Server) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), node.Addr, client.RetryFor(rig.Patience))
	ok(t, err)
	t.Cleanup(func() { ok(t, c.Close()) })
	return c
}

// occupy makes the key busy, and returns its holder.
func occupy(t *testing.T, node *stiletest.Server, key string) *client.Client {
	t.Helper()
	c := dial(t, node)
	_, err := c.Acquire(t.Context(), key, client.Lease(time.Hour))
	ok(t, err)
	return c
}

func awaitWaiter(t *testing.T, c *client.Client, key string) {
	t.Helper()
	until(t, "the program waits for "+key, func() bool {
		holder, err := c.Holder(t.Context(), key)
		return err == nil && holder != nil && holder.Waiting > 0
	})
}

// deadNode returns an address at which no node listens.
func deadNode(t *testing.T) string {
	t.Helper()
	addr, err := ports.Addr("127.0.0.1")
	ok(t, err)
	t.Cleanup(func() { ports.Free(addr) })
	return addr
}

// refuse makes the commit of each matching new row fail, until the trigger "refuse" is dropped.
func refuse(t *testing.T, db *sql.DB, table, row string) {
	t.Helper()
	do(t, db, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'commit refused'; END $$`,
		`CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON `+table+` INITIALLY DEFERRED
		FOR EACH ROW WHEN (`+row+`) EXECUTE FUNCTION refuse()`)
}

func TestProgramsFailWithoutANode(t *testing.T) {
	t.Parallel()
	addr := deadNode(t)
	_, url := newDatabase(t)
	for _, p := range []*program{
		start(t, "cache", "-stile", addr, "-dir", t.TempDir()),
		start(t, "licences", "-stile", addr, "a"),
		start(t, "migrate", "-stile", addr, "-db", url("instance")),
	} {
		p.failsWith(t, "no connection")
	}
}

func TestLeaderReportsAnOutageAndLeadsAgain(t *testing.T) {
	t.Parallel()
	node := stiletest.NewServer(t)
	p := start(t, "leader", "-stile", node.Addr, "-lease", "2s")
	p.says(t, "leads with token")
	node.Kill(0)
	p.says(t, "leads no longer")
	p.says(t, "no connection")
	terms := strings.Count(p.text(), "leads with token")
	node.Start(0)
	until(t, "it leads again", func() bool { return strings.Count(p.text(), "leads with token") > terms })
}

func TestLicencesFailsIfOneSceneLosesItsLicence(t *testing.T) {
	t.Parallel()
	node := stiletest.NewServer(t)
	p := start(t, "licences", append([]string{"-stile", node.Addr, "-count", "1"}, strings.Split("abcdefgh", "")...)...)
	awaitWaiter(t, dial(t, node), "licences/render")
	node.Break("licences/render")
	p.failsWith(t, "not held")
	if node.Held("licences/render") {
		t.Error("a licence is still held after the exit")
	}
}

func TestCacheRepeatsALoadThatFailedHalfway(t *testing.T) {
	t.Parallel()
	stile, dir := startNode(t), t.TempDir()
	loadsFirst := func() {
		t.Helper()
		p := start(t, "cache", "-stile", stile, "-dir", dir, "-max-age", "1h")
		p.says(t, "reads")
		p.signal(syscall.SIGTERM)
		if !p.wait(t) || !strings.HasPrefix(p.text(), "loads") {
			t.Error("it has failed, or has read rates that were not loaded completely")
		}
	}
	loadsFirst()

	// The limit on the size of files stands for a full disk. It spares the first file, which is a device.
	usd := filepath.Join(dir, "usd")
	ok(t, os.Remove(usd))
	ok(t, os.Symlink(os.DevNull, usd))
	full := exec.Command("sh", "-c", `ulimit -f 0 && exec "$@"`, "sh", filepath.Join(bin, "cache"), "-stile", stile, "-dir", dir, "-max-age", "0s")
	startCommand(t, full).failsWith(t, "eur: file too large")
	loadsFirst()
}

func TestCacheWritesNoFurtherFileAfterALostLock(t *testing.T) {
	t.Parallel()
	node, dir := stiletest.NewServer(t, "--default-lease=2s"), t.TempDir()
	// The load stalls at its first file until the test reads that file.
	usd := filepath.Join(dir, "usd")
	ok(t, syscall.Mkfifo(usd, 0o600))
	p := start(t, "cache", "-stile", node.Addr, "-dir", dir)
	p.says(t, "loads")
	node.Break("rates")
	time.Sleep(3 * time.Second) // past the lease: nothing shows when the program learns of the loss
	reader, err := os.OpenFile(usd, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	ok(t, err)
	defer func() { ok(t, reader.Close()) }()
	p.failsWith(t, "lease lost")
	if _, err := os.Stat(filepath.Join(dir, "eur")); err == nil {
		t.Error("it has written the second file without the lock")
	}
}

func TestOrdersReportsANodeThatHangs(t *testing.T) {
	t.Parallel()
	// The kernel accepts the connections, and nobody answers.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	ok(t, err)
	defer func() { ok(t, silent.Close()) }()
	_, url := newOrders(t, 1)
	p := start(t, "orders", "-stile", silent.Addr().String(), "-db", url("worker"))
	p.says(t, `acquire "orders/1": not granted`)
}

func TestOrdersShipsOnceAfterAFailedCommit(t *testing.T) {
	t.Parallel()
	db, url := newOrders(t, 1)
	refuse(t, db, "shipments", "true")
	p := start(t, "orders", "-stile", startNode(t), "-db", url("worker"))
	p.says(t, "commit refused")
	do(t, db, `DROP TRIGGER refuse ON shipments`)
	if !p.wait(t) || number(t, db, shipments) != 1 {
		t.Errorf("it has ended with %v and %d shipments", p.cmd.ProcessState, number(t, db, shipments))
	}
}

func TestMigrateContinuesAfterAFailedCommit(t *testing.T) {
	t.Parallel()
	node := stiletest.NewServer(t)
	db, url := newDatabase(t)
	do(t, db, `CREATE TABLE migration (number BIGINT PRIMARY KEY)`)
	refuse(t, db, "migration", "NEW.number = 2")
	start(t, "migrate", "-stile", node.Addr, "-db", url("first")).failsWith(t, "commit refused")
	if node.Held("migrations/shop") {
		t.Error("the key is still held after the exit")
	}
	do(t, db, `DROP TRIGGER refuse ON migration`)
	second := start(t, "migrate", "-stile", node.Addr, "-db", url("second"))
	if !second.wait(t) || second.text() != "migration 2\nmigration 3\nready\n" {
		t.Error("the second instance has not continued with the failed migration")
	}
}
