package fencing

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/epochclock"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

const (
	epochFile = "epoch"

	// storeLimit is how long one attempt to store an epoch may take. If the disk is slower,
	// the attempt has failed. After a slow write that has succeeded in the end, the next one
	// may take twice as long as that, up to maxStoreLimit.
	storeLimit    = time.Second
	maxStoreLimit = 5 * time.Second
)

// Pair is an epoch and the node that has taken it. Pairs are ordered by epoch, then by node.
// The zero value stands for none.
type Pair struct {
	N    uint32
	Node uint8
}

func (p Pair) less(q Pair) bool { return p.N < q.N || p.N == q.N && p.Node < q.Node }

// record is the content of the epoch file.
type record struct {
	Pair
	at    uint32 // when it was stored, by this machine's clock, as an epoch; 0: the clock was not set
	ahead uint32 // seconds; see package epochclock
}

// Store keeps the highest known epoch in a state directory.
type Store struct {
	dir   string
	lock  dirLock
	clock func() time.Time // time.Now, except in tests
	// uptime is a monotonic clock. Tests replace it.
	uptime func() time.Duration

	found   record       // in the file when it was opened
	version atomic.Int64 // of the cluster
	stored  atomic.Int64 // see StoredVersion
	took    atomic.Int64 // the last write that succeeded

	timeMu     sync.Mutex        // guards the next three; never held during a write
	epochTime  *epochclock.Clock // see withTime
	peerSecond uint32            // the latest that any peer's clock has shown
	bootedAt   time.Time         // the clock less uptime, as last seen by ClockWasSet

	mu      sync.Mutex // held by an attempt, also after storeLimit
	tried   Pair       // the highest that may be in the file
	retired bool
}

// OpenStore opens the state directory, which it creates if necessary, and locks it against other
// processes until Close. Every error names the directory and says what to do.
func OpenStore(dir string) (*Store, error) {
	if err := disk.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("state directory %s can't be created: %w; %s", dir, err, remedy(err, dir))
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	opened := time.Now()
	s := &Store{dir: dir, lock: lock, clock: time.Now, uptime: func() time.Duration { return time.Since(opened) }}
	s.version.Store(firstVersion)
	s.found, err = s.read()
	if err == nil {
		err = s.confirmVersion()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	s.tried = s.found.Pair
	return s, nil
}

// HasEpoch reports whether a directory has an epoch file.
func HasEpoch(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, epochFile))
	return err == nil
}

// Close unlocks the directory.
func (s *Store) Close() error { return s.lock.close() }

// Retire waits for a write that is under way, and has later ones fail. A process that opens the directory
// again must call it before Close, or a late write could replace a newer epoch.
func (s *Store) Retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retired = true
}

// Known is the highest epoch in the directory when it was opened, 0 if there was none.
func (s *Store) Known() Pair { return s.found.Pair }

// Version is the cluster version that the file is marked with, or will be at its next write.
func (s *Store) Version() int { return int(s.version.Load()) }

// StoredVersion is the cluster version that the file has even after a power cut. A release that does not speak it
// refuses the directory, so the node may use the formats of that version there. It can rise while the node runs,
// and any goroutine may ask.
func (s *Store) StoredVersion() int { return int(s.stored.Load()) }

// confirmVersion sets StoredVersion to the version that was read. The process that has written the file may have
// died before it synced the directory.
func (s *Store) confirmVersion() error {
	if s.Version() > versions.Oldest {
		err := disk.SyncDir(s.dir)
		if err != nil {
			return fmt.Errorf("state directory %s can't be flushed: %w; check the disk", s.dir, err)
		}
	}
	s.stored.Store(s.version.Load())
	return nil
}

// RaiseVersion has each later write mark the file with a cluster version, and reports whether that
// is higher than before. It is for one goroutine at a time.
func (s *Store) RaiseVersion(version int) bool {
	if version <= s.Version() {
		return false
	}
	s.version.Store(int64(version))
	return true
}

// Choose is the function Choose for this node.
//
// If the directory was restored from an older copy, the clock is above the epochs that were taken
// since the copy was made. But if the clock was set back as well, nothing tells which those are,
// unless a peer's clock does. Then Choose adds a random distance, so that the same token is hardly
// given twice.
func (s *Store) Choose(known uint32, clock time.Time) (Choice, error) {
	s.timeMu.Lock()
	setBack := max(secondOf(clock), s.peerSecond)+fewSeconds < s.found.at
	s.timeMu.Unlock()
	if !setBack || known > s.found.N {
		return s.ChooseAgreed(known, clock)
	}
	known = max(known, s.Second(clock))
	if !clock.Before(Origin) {
		return s.ChooseAgreed(min(known+rand.Uint32N(1<<16), maxEpoch), clock)
	}
	// A machine without a battery for its clock begins so at each boot. Its epochs must not run ahead,
	// so most of the distance is in the sequence.
	c, err := s.ChooseAgreed(min(known+rand.Uint32N(behindLimit/2), maxEpoch), clock)
	c.Start = rand.Uint32N(maxSeq / 2)
	return c, err
}

// ChooseAgreed is Choose without the random distance, for a node that knows every epoch whose tokens
// were given, as the leader of a quorum does.
func (s *Store) ChooseAgreed(known uint32, clock time.Time) (Choice, error) {
	lead := s.lead(clock)
	c, err := Choose(known, clock.Add(lead))
	if lead > behindLimit*time.Second && c.Warning == "" {
		c.Warning = fmt.Sprintf("epochs are %v ahead of the clock, since this clock is behind, or that of this or another node is or was ahead: keep the state directory, or tokens could fall", lead.Round(time.Second))
	}
	return c, err
}

// fewSeconds is epochclock.Slack in seconds.
const fewSeconds = uint32(epochclock.Slack / time.Second)

// withTime calls f with the time that epochs come from. The first call resumes it from the file.
func (s *Store) withTime(clock time.Time, f func(*epochclock.Clock, epochclock.Reading)) {
	now := epochclock.Reading{Wall: clock.Sub(Origin), Monotonic: s.uptime()}
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	if s.epochTime == nil {
		s.epochTime = new(epochclock.Resume(epochclock.Saved{Epoch: s.found.N, At: s.found.at, Ahead: s.found.ahead}, now))
	}
	f(s.epochTime, now)
}

// lead is by how much epochs are ahead of this machine's clock.
func (s *Store) lead(clock time.Time) (lead time.Duration) {
	s.withTime(clock, func(c *epochclock.Clock, now epochclock.Reading) { lead = c.Lead(now) })
	return lead
}

// Second is the present second as an epoch, with the lead that epochs have over the clock.
func (s *Store) Second(clock time.Time) uint32 { return secondOf(clock.Add(s.lead(clock))) }

// MetClock takes the present second of another node. If that node's clock is ahead, this node
// takes its epochs by that clock from now on, also after a restart. Otherwise tokens would fall
// if the other node became active, and this one after both had died. MetClock returns by how
// much the clock is ahead, or 0 if that was known.
func (s *Store) MetClock(epoch uint64, clock time.Time) (ahead time.Duration) {
	if epoch >= clockLimit {
		return 0 // that node takes no epochs from its clock either
	}
	s.withTime(clock, func(c *epochclock.Clock, now epochclock.Reading) {
		s.peerSecond = max(s.peerSecond, uint32(epoch))
		raised := c.Meet(uint32(epoch), now)
		if raised {
			ahead = c.Lead(now)
		}
	})
	return ahead
}

// ClockWasSet reports whether the machine's clock has jumped since the last call. The file should be
// written again then, because it has the clock.
func (s *Store) ClockWasSet() bool {
	bootedAt := s.clock().Round(0).Add(-s.uptime())
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	before := s.bootedAt
	s.bootedAt = bootedAt
	return !before.IsZero() && bootedAt.Sub(before).Abs() > epochclock.Slack
}

// recordOf returns the content of the file with an epoch. learned: another node has taken that epoch.
func (s *Store) recordOf(p Pair, learned bool) (r record) {
	s.withTime(s.clock(), func(c *epochclock.Clock, now epochclock.Reading) {
		if learned {
			c.Learn(p.N, now)
		}
		saved := c.Save(p.N, now)
		r = record{p, saved.At, saved.Ahead}
	})
	return r
}

// Wait is how long a node that reaches no other one must wait before it takes its first epoch:
// until the second of the stored epoch is over. A node that started within that second could be
// started once more from a copy of its directory, and would take the same epoch. Wait is at most
// a few seconds, and 0 unless the directory was written just now.
func (s *Store) Wait(clock time.Time) time.Duration {
	wait := Origin.Add(time.Duration(s.found.N+1) * time.Second).Sub(clock.Add(s.lead(clock)))
	if wait > epochclock.Slack+time.Second {
		return 0 // the clock was set back
	}
	return max(wait, 0)
}

// secondOf is the second of a clock as an epoch.
func secondOf(clock time.Time) uint32 {
	return uint32(min(max(clock.Unix()-Origin.Unix(), 0), maxEpoch))
}

func (s *Store) read() (r record, err error) {
	name := filepath.Join(s.dir, epochFile)
	raw, err := disk.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("epoch file can't be read: %w", access.InStateDir(err, s.dir))
	}
	r, version, err := decodeEpoch(string(raw))
	if err != nil {
		return r, fmt.Errorf("epoch file %s is damaged (%w): restore it, or remove it if the clock of this machine is right", name, err)
	}
	if version > versions.Newest {
		return r, versions.Later("epoch file "+name, uint64(version))
	}
	s.RaiseVersion(version)
	return r, nil
}

// Put stores an epoch that this node takes. It is on the disk when Put returns nil: a new file is
// written, synced and renamed over the old one, and the directory is synced; but see overwrite. An attempt that takes
// longer than a second has failed, even if it succeeds later. Then the next one gets more time.
//
// Put refuses an epoch that is not above all earlier ones, including those that could not be
// stored.
func (s *Store) Put(ctx context.Context, p Pair) error { return s.attempt(ctx, p, true) }

// Remember stores an epoch that another node has taken. If a higher one may be in the file, it
// stores that again. The zero Pair always means that.
func (s *Store) Remember(ctx context.Context, p Pair) error { return s.attempt(ctx, p, false) }

func (s *Store) attempt(ctx context.Context, p Pair, taken bool) error {
	limit := min(max(2*time.Duration(s.took.Load()).Round(time.Millisecond), storeLimit), maxStoreLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit,
		fmt.Errorf("the disk took longer than %v", limit))
	defer cancel()
	start := time.Now()
	done := make(chan error, 1)
	go func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() != nil {
			return // an earlier attempt took all of the time
		}
		if s.retired {
			done <- os.ErrClosed
			return
		}
		if p == (Pair{}) && s.tried == p {
			done <- nil // there is no epoch yet
			return
		}
		if taken && p.N <= s.tried.N {
			done <- fmt.Errorf("epoch %d was stored before, or an attempt was made", s.tried.N)
			return
		}
		learned := !taken && s.tried.less(p)
		if s.tried.less(p) {
			s.tried = p
		}
		began := time.Now()
		err := access.InStateDir(s.put(s.recordOf(s.tried, learned)), s.dir)
		if err == nil {
			s.took.Store(int64(time.Since(began)))
		}
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(start) > limit+limit/10 {
			// The process was paused, so the disk may be fine.
			select {
			case err = <-done:
			case <-time.After(limit):
			}
		}
	}
	if err != nil {
		return fmt.Errorf("epoch %d can't be stored in %s: %w", p.N, s.dir, err)
	}
	return nil
}

func (s *Store) put(r record) error {
	version := s.Version()
	line := encodeEpoch(r, version)
	err := s.replace(line)
	if isVolumeFull(err) {
		err = s.overwrite(line, err)
	}
	if err != nil {
		return err
	}
	// This also covers an earlier rename whose sync has failed.
	err = disk.SyncDir(s.dir)
	if err != nil {
		return err
	}
	s.stored.Store(int64(version))
	return nil
}

func (s *Store) replace(line string) (err error) {
	// Each attempt writes a new file. After a failed fsync the kernel may have dropped the data
	// of a file, and a second fsync of it would succeed all the same.
	name := fmt.Sprintf("%s.new-%d", epochFile, rand.Uint64())
	f, err := disk.Create(filepath.Join(s.dir, name), os.O_RDWR|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			disk.Remove(f.Name())
		}
	}()
	_, err = f.WriteString(line)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	if err = disk.Rename(f.Name(), filepath.Join(s.dir, epochFile)); err != nil {
		return err
	}
	s.removeLeftovers()
	return nil
}

// removeLeftovers removes the files of attempts that were interrupted by a crash.
func (s *Store) removeLeftovers() {
	names, err := disk.ReadDir(s.dir)
	if err != nil {
		return
	}
	for _, n := range names {
		if strings.HasPrefix(n.Name(), epochFile+".new-") {
			disk.Remove(filepath.Join(s.dir, n.Name()))
		}
	}
}
