// Package stilecron lets several [gocron] schedulers share their jobs, so that
// each run happens on one machine.
//
// With a [Locker], the schedulers compete for each run. The lock's key comes
// from the job's name, so give each job its own with [gocron.WithName]:
//
//	locker := stilecron.NewLocker(locks, "cron/", atLeast) // see NewLocker
//	report := gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, job string, err error) {
//		if !errors.Is(err, stilecron.ErrLocked) { // such as an outage, which gocron doesn't report
//			slog.Error("the job is skipped", "job", job, "reason", err)
//		}
//	}))
//	gocron.NewScheduler(gocron.WithDistributedLocker(locker), gocron.WithGlobalJobOptions(report))
//
// With an [Elector], one scheduler runs all jobs until it stops or fails:
//
//	elector := stilecron.NewElector(locks, "cron/leader")
//	defer elector.Close()
//	gocron.NewScheduler(gocron.WithDistributedElector(elector))
//
// gocron gives a job no fencing token, and does not stop a job whose lock is
// lost. A job that needs either calls [client.Client.RunOnce] or
// [client.Client.Do] itself.
package stilecron
