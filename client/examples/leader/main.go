// Leader runs a worker on one of many machines. If the leader stops, the next
// machine takes over at once. If it dies or is cut off, the next one takes over
// when the lease expires.
//
//	leader -name a & leader -name b & leader -name c
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
)

func main() {
	stile := flag.String("stile", "127.0.0.1:5625", "addresses of the lock servers")
	name := flag.String("name", "worker", "the name of this worker")
	lease := flag.Duration("lease", 10*time.Second, "how long the others wait after the leader dies")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Dial(ctx, *stile, client.Name(*name), client.Logger(slog.Default()))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	// Lead waits in the queue, renews the lease while lead runs, and queues again.
	err = c.Lead(ctx, "leader/reports", func(ctx context.Context, term *client.Lock) error {
		return lead(ctx, *name, term)
	}, client.Lease(*lease))
	if ctx.Err() == nil {
		log.Fatal(err)
	}
}

// lead works until the program ends or the lease is about to be lost. Pass term to
// a guard of package fence with each write, because a paused leader doesn't know
// that it was replaced.
func lead(ctx context.Context, name string, term *client.Lock) error {
	fmt.Printf("%s leads with token %d\n", name, term.Token())
	defer fmt.Printf("%s leads no longer\n", name)
	for {
		if err := work(ctx, term); err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func work(ctx context.Context, term *client.Lock) error { return ctx.Err() } // yours
