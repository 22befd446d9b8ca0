package clusterloop

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// peerWait is cluster.Config.PeerWait. It equals the default lease.
const peerWait = 30 * time.Second

// BootClock is the default of Config.Clock. On Linux it is the same for all processes of a boot.
func BootClock() time.Duration { return clock() }

// Stored is the driver of sync mode. It adds the stored table to [Priority].
type Stored struct {
	Priority
	Table *tablefile.Writer

	kickedAt replication.Position // the member's position when tick last kicked the table's writer
}

func (d *Stored) newMember(env environment, now time.Duration) (contract.Member, error) {
	cfg := env.loop.memberConfig()
	cfg.Disk, cfg.PeerWait = d.Table, peerWait
	d.Table.Attach(env.Node, d.Table.Kick)
	return d.newMemberWith(cfg, env, now)
}

// writeFiles tells the member how far the files have come, but never waits for the loop.
func (d *Stored) writeFiles() {
	report := d.reportFiles
	d.Table.Run(d.loop.ended, func() { d.loop.passSoon(report) })
}

func (d *Stored) reportFiles(now time.Duration) { d.member.Stored(now, d.Table.State(now)) }

func (d *Stored) kick() {
	d.member.KickAll()
	d.Table.Kick()
}

// Write is Loop.KickAll for a caller whose answer waits for the write. The caller may have to do that write itself.
func (d *Stored) Write() {
	d.member.KickAll()
	d.Table.WriteNow()
}

// tick also kicks the table's writer if the table has changed. On a standby, no client does that.
func (d *Stored) tick(now time.Duration) {
	d.reportFiles(now)
	position := d.member.Position()
	if position != d.kickedAt {
		d.kickedAt = position
		d.Table.Kick()
	}
	d.member.Tick(now)
}

// passOn has new locks refused while there is no disk space for them.
func (d *Stored) passOn() {
	if d.member.LacksSpace() {
		d.loop.node.SetDiskFull(true, d.Table.Filler())
	} else {
		d.loop.node.SetDiskFull(false, "")
	}
	d.Priority.passOn()
}

func (d *Stored) problems() []string { return d.Table.Problems() }
