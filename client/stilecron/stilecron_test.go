package stilecron_test

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/client/stilecron"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start returns a node and a client of it.
func start(t *testing.T) (*testServer, *client.Client) {
	t.Parallel()
	node := startServer(t)
	locks, err := client.Dial(t.Context(), node.addr)
	must(t, err)
	t.Cleanup(func() { locks.Close() })
	return node, locks
}

// eventually waits until f returns want.
func eventually(t *testing.T, want error, f func(context.Context) error) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		err := f(t.Context())
		if errors.Is(err, want) {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
}

// lockJob waits until the locker grants the job.
func lockJob(t *testing.T, locker gocron.Locker) (lock gocron.Lock) {
	t.Helper()
	eventually(t, nil, func(ctx context.Context) (err error) {
		lock, err = locker.Lock(ctx, "job")
		return err
	})
	return lock
}

// schedule gives a new scheduler one job. It returns nil if the job ran, or the error of its lock.
func schedule(t *testing.T, job string, option gocron.SchedulerOption) error {
	t.Helper()
	scheduler, err := gocron.NewScheduler(option)
	must(t, err)
	outcome := make(chan error, 1)
	_, err = scheduler.NewJob(
		gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()),
		gocron.NewTask(func() { outcome <- nil }),
		gocron.WithName(job),
		gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) { outcome <- err })),
	)
	must(t, err)
	scheduler.Start()
	select {
	case err = <-outcome:
	case <-time.After(time.Minute):
		t.Error("the job neither ran nor failed")
	}
	must(t, scheduler.Shutdown())
	return err
}

func TestLateSchedulerSkipsTheRun(t *testing.T) {
	_, locks := start(t)
	option := gocron.WithDistributedLocker(stilecron.NewLocker(locks, "cron/", time.Hour))
	long := strings.Repeat("x", 300)
	for _, job := range []string{"daily report", "daily%20report", long + "1", long + "2"} {
		eventually(t, nil, func(context.Context) error { return schedule(t, job, option) })
		if err := schedule(t, job, option); !errors.Is(err, stilecron.ErrLocked) {
			t.Errorf("second run of %q: got %v, want ErrLocked", job, err)
		}
	}
}

func TestJobIsFreeAfterItsLeastTime(t *testing.T) {
	_, locks := start(t)
	for _, atLeast := range []time.Duration{0, 3 * time.Second} {
		locker := stilecron.NewLocker(locks, atLeast.String(), atLeast, client.Lease(time.Hour))
		began := time.Now()
		t.Log("unlock:", lockJob(t, locker).Unlock(t.Context())) // the rest may end before the answer comes
		lockJob(t, locker)
		if took := time.Since(began); took < atLeast-time.Millisecond {
			t.Errorf("the job was free after %v, want %v", took, atLeast)
		}
	}
}

func TestLongJobKeepsItsLockDuringShutdown(t *testing.T) {
	_, locks := start(t)
	const lease = 9 * time.Second
	locker := stilecron.NewLocker(locks, "cron/", 0, client.Lease(lease))
	var lock gocron.Lock
	eventually(t, nil, func(ctx context.Context) (err error) {
		ctx, shutDown := context.WithCancel(ctx)
		defer shutDown()
		lock, err = locker.Lock(ctx, "job")
		return err
	})
	time.Sleep(lease + time.Second)
	must(t, lock.Unlock(t.Context()))
}

func TestLostLockIsLogged(t *testing.T) {
	_, locks := start(t)
	var logged strings.Builder
	log.SetOutput(&logged)
	lock := lockJob(t, stilecron.NewLocker(locks, "lost/", 0))
	locks.Close()
	err := lock.Unlock(t.Context())
	log.SetOutput(os.Stderr)
	if err == nil || !strings.Contains(logged.String(), "lock lost while the job ran key=lost/job") {
		t.Errorf("got the error %v and the log %q", err, logged.String())
	}
}

func TestLockerRidesOutARestart(t *testing.T) {
	node, locks := start(t)
	node.do("kill 0")
	outcome := make(chan error, 1)
	go func() {
		_, err := stilecron.NewLocker(locks, "cron/", 2*time.Minute).Lock(t.Context(), "job")
		outcome <- err
	}()
	_, err := stilecron.NewLocker(locks, "cron/", time.Second).Lock(t.Context(), "job")
	if err == nil || errors.Is(err, stilecron.ErrLocked) {
		t.Errorf("without a server: got %v, want the client's error", err)
	}
	node.do("start 0")
	must(t, <-outcome)
}

func TestNextCandidateLeadsAfterClose(t *testing.T) {
	_, locks := start(t)
	first := stilecron.NewElector(locks, "leader", client.Lease(time.Hour))
	eventually(t, nil, first.IsLeader)
	second := stilecron.NewElector(locks, "leader")
	defer second.Close()
	if err := second.IsLeader(t.Context()); !errors.Is(err, stilecron.ErrNotLeader) {
		t.Errorf("second candidate: got %v, want ErrNotLeader", err)
	}
	first.Close()
	if first.IsLeader(t.Context()) == nil {
		t.Error("a closed elector leads")
	}
	eventually(t, nil, second.IsLeader)
	must(t, schedule(t, "job", gocron.WithDistributedElector(second)))
}

func TestLeaderStepsDownWithoutAServer(t *testing.T) {
	node, locks := start(t)
	began := time.Now()
	elector := stilecron.NewElector(locks, "leader", client.Lease(2*time.Second))
	defer elector.Close()
	if err := elector.IsLeader(t.Context()); err != nil && time.Since(began) < time.Second {
		t.Errorf("a new elector did not wait for the election: %v", err)
	}
	eventually(t, nil, elector.IsLeader)
	node.do("kill 0")
	eventually(t, stilecron.ErrNotLeader, elector.IsLeader)
	node.do("start 0")
	eventually(t, nil, elector.IsLeader)
}

func TestElectorReportsABadKey(t *testing.T) {
	_, locks := start(t)
	eventually(t, client.ErrBadKey, stilecron.NewElector(locks, "no spaces").IsLeader)
}

// gocron ends the context before Unlock at a shutdown, and after a job's last run.
func TestUnlockWithAnEndedContext(t *testing.T) {
	_, locks := start(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, atLeast := range []time.Duration{0, time.Hour} {
		must(t, lockJob(t, stilecron.NewLocker(locks, atLeast.String(), atLeast)).Unlock(ended))
	}
}

func TestElectorSaysThatNoServerIsThere(t *testing.T) {
	node, locks := start(t)
	node.do("kill 0")
	elector := stilecron.NewElector(locks, "leader")
	defer elector.Close()
	eventually(t, client.ErrNoConnection, elector.IsLeader)
	eventually(t, stilecron.ErrNotLeader, elector.IsLeader)
}
