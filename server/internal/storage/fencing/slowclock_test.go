package fencing

import (
	"path/filepath"
	"testing"
	"time"
)

const day = 24 * time.Hour

// machine has a state directory and a clock that can be wrong. Its time is virtual.
type machine struct {
	*Store
	t       *testing.T
	dir     string
	now     time.Time // the true time
	wrongBy time.Duration
}

// newMachine returns a machine that has stored an epoch, with a lead in seconds.
func newMachine(t *testing.T, lead uint32) *machine {
	const now = 62_000_000
	m := &machine{t: t, dir: t.TempDir(), now: second(now, 0)}
	writeFile(t, filepath.Join(m.dir, epochFile), encodeEpoch(record{Pair{N: now + lead - 100}, now, lead}, 1))
	return m
}

func (m *machine) wall() time.Time { return m.now.Add(m.wrongBy) }

func (m *machine) restart(down, wrongBy time.Duration) {
	if m.Store != nil {
		_ = m.Close()
	}
	m.now, m.wrongBy = m.now.Add(down), wrongBy
	began := m.now
	m.Store = openStore(m.t, m.dir)
	m.clock, m.uptime = m.wall, func() time.Duration { return m.now.Sub(began) }
}

// hearPeer is a heartbeat of a node whose clock is ahead by a duration.
func (m *machine) hearPeer(ahead time.Duration) {
	m.MetClock(uint64(secondOf(m.now.Add(ahead))), m.wall())
	err := m.Remember(m.t.Context(), Pair{})
	if err != nil {
		m.t.Fatal(err)
	}
}

// take takes an epoch, and returns how far that is ahead of the true time.
func (m *machine) take() time.Duration {
	c, err := m.Choose(m.tried.N, m.wall())
	if err == nil {
		err = m.Put(m.t.Context(), Pair{N: c.Epoch})
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return second(int64(c.Epoch), 0).Sub(m.now)
}

// However slow a standby's clock was, and whenever it is corrected, the epochs stay with the true time.
func TestASlowClockMovesNoEpoch(t *testing.T) {
	for _, slow := range []time.Duration{2 * time.Minute, 2 * time.Hour, 400 * day, 57 * 365 * day} {
		for name, then := range map[string]func(m *machine){
			"never corrected":         func(*machine) {},
			"slow at the next boot":   func(m *machine) { m.restart(time.Minute, -slow) },
			"corrected while it runs": func(m *machine) { m.wrongBy = 0 },
			"corrected while down":    func(m *machine) { m.restart(time.Second, 0) },
		} {
			t.Run(slow.String()+", "+name, func(t *testing.T) {
				m := newMachine(t, 0)
				for boot := range 3 {
					m.restart(time.Minute, -slow)
					m.hearPeer(0)
					m.now = m.now.Add(time.Hour)
					m.hearPeer(0)
					then(m)
					m.hearPeer(0)
					ahead := m.take()
					if ahead.Abs() > 5*time.Second {
						t.Fatalf("after boot %d the epoch is %v ahead", boot, ahead)
					}
				}
			})
		}
	}
}

// A single node has no peer to tell the time.
func TestAClockAt1970MovesNoEpochOfASingleNode(t *testing.T) {
	m := newMachine(t, 0)
	for boot := range 10 {
		m.restart(time.Minute, time.Unix(100, 0).Sub(m.now))
		early := m.take()
		m.restart(time.Minute, 0)
		late := m.take()
		if early > 0 || late != 0 {
			t.Fatalf("at boot %d the epoch is %v ahead, and with the right clock %v", boot, early, late)
		}
	}
}

// A follower in quorum mode hears no clocks, and may become active with a slow one.
func TestASlowClockMovesNoAgreedEpoch(t *testing.T) {
	m := newMachine(t, 0)
	m.restart(time.Minute, -400*day)
	c, err := m.ChooseAgreed(m.Known().N, m.wall())
	if err != nil || c.Epoch != m.Known().N+1 {
		t.Fatalf("after %d it chooses %+v, %v", m.Known().N, c, err)
	}
	mustPut(t, m.Store, c.Epoch)
	m.restart(time.Minute, 0)
	ahead := m.take()
	if ahead != 0 {
		t.Errorf("with the right clock the epoch is %v ahead", ahead)
	}
}

// Starts from one copy of a directory, with a clock that is not set, begin with different tokens.
func TestRestoredCopyWithAClockAt1970(t *testing.T) {
	for _, lead := range []uint32{0, 1000} {
		seen := map[uint64]bool{}
		for range 20 {
			m := newMachine(t, lead)
			m.restart(0, time.Unix(100, 0).Sub(m.now))
			c, err := m.Choose(m.Known().N, m.wall())
			first := Token(c.Epoch, 0, c.Start)
			if err != nil || c.Epoch <= m.Known().N || seen[first] {
				t.Fatalf("it chooses %+v, %v; before: %v", c, err, seen)
			}
			seen[first] = true
		}
	}
}

// Released builds have stored such leads. The epochs go on from there.
func TestAStoredLeadIsKept(t *testing.T) {
	const lead = 724 * day
	for name, c := range map[string]struct{ down, wrongBy, loses time.Duration }{
		"a restart":              {down: time.Minute},
		"a backup of last month": {down: 30 * day},
		"a boot at 1970":         {down: time.Minute, wrongBy: -57 * 365 * day, loses: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, uint32(lead/time.Second))
			m.restart(c.down, c.wrongBy)
			m.hearPeer(0)
			m.wrongBy = 0
			m.hearPeer(0)
			m.restart(time.Hour, 0)
			ahead := m.take()
			if ahead != lead-c.loses {
				t.Errorf("the epoch is %v ahead, want %v", ahead, lead-c.loses)
			}
		})
	}
}

// Heartbeats carry no leads, so a node with a new directory learns the lead from the epochs.
func TestANewDirectoryLearnsTheLead(t *testing.T) {
	m := &machine{t: t, dir: t.TempDir(), now: second(62_000_000, 0)}
	m.restart(0, 0)
	err := m.Remember(t.Context(), Pair{N: secondOf(m.now.Add(day))})
	if err != nil {
		t.Fatal(err)
	}
	m.now = m.now.Add(10 * day)
	m.hearPeer(0)
	m.restart(time.Minute, 0)
	ahead := m.take()
	if ahead != day {
		t.Errorf("the epoch is %v ahead, want a day", ahead)
	}
}

func TestClockWasSet(t *testing.T) {
	m := newMachine(t, 0)
	m.restart(0, -day)
	for i, c := range []struct {
		wrongBy time.Duration
		want    bool
	}{{-day, false}, {-day, false}, {0, true}, {time.Second, false}, {-time.Minute, true}} {
		m.now, m.wrongBy = m.now.Add(time.Hour), c.wrongBy
		if m.ClockWasSet() != c.want {
			t.Errorf("step %d: want %t", i, c.want)
		}
	}
}
