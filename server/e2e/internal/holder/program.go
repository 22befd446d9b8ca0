// Package holder runs processes that hold one key with free_after_exit (SPEC.md 13.29). Each is a copy of the
// test program. Unlike a testee, a holder has TLS, and tells when a node has accepted a lifeline.
package holder

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/stile-lock/stile/client"
)

// Lease outlasts the patience of every test.
const Lease = 10 * time.Minute

// The steps of [Process.Do].
const (
	Fork          = "fork"
	Close         = "close"
	DetachAndExit = "detach and exit"
)

// What the client logs about a lifeline, for [Process.Await].
const (
	Accepted = "lifeline accepted"
	Refused  = "the lease decides"
)

const (
	argument = "as-holder"
	holding  = "holding with the token "
	done     = "the step is done"
)

// Main is for the start of TestMain. In a holder it does not return.
func Main() {
	if len(os.Args) != 3 || os.Args[1] != argument {
		return
	}
	if err := hold(os.Args[2]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(0)
}

func hold(key string) error {
	log := slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelDebug}))
	ctx, cancel := context.WithTimeout(context.Background(), Lease)
	defer cancel()
	c, err := client.DialEnv(ctx, client.FreeAfterExit(0), client.Logger(log), client.RetryFor(time.Minute))
	if err != nil {
		return err
	}
	lock, err := c.Acquire(ctx, key, client.Lease(Lease))
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(lock)
	fmt.Print(holding, lock.Token(), "\n")
	for steps := bufio.NewScanner(os.Stdin); steps.Scan(); {
		switch steps.Text() {
		case Fork:
			err = exec.Command("true").Run()
		case Close:
			err = c.Close()
		case DetachAndExit:
			lock.Detach()
			fmt.Println(done)
			return nil
		}
		if err != nil {
			return err
		}
		fmt.Println(done)
	}
	return nil
}
