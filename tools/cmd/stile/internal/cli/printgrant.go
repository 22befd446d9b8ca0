package cli

import (
	"errors"
	"os"
	"time"
)

// leastPrintTime is how long the output of a grant may take even if its lease is shorter.
const leastPrintTime = time.Second

var errOutputBlocked = errors.New("standard output was blocked until the lease had ended")

// printGrant calls write, and waits for it until a signal comes or the lease ends. Nobody renews the
// lease meanwhile, so a success after its end would let a script work without the lock.
func printGrant(write func() error, expires time.Time, signals <-chan os.Signal) (os.Signal, error) {
	limit := max(time.Until(expires), leastPrintTime)
	deadline := time.Now().Add(limit)
	select {
	case s := <-signals:
		return s, nil
	case <-time.After(limit):
		return nil, errOutputBlocked
	case err := <-inBackground(write):
		// The terminal may have suspended the whole process in the write.
		if err == nil && time.Now().After(deadline) {
			return nil, errOutputBlocked
		}
		return nil, err
	}
}
