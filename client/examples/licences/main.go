// Licences renders scenes with a program that has a limited number of licences. A
// semaphore enforces the limit across all machines.
//
//	licences -count 3 a.blend b.blend c.blend d.blend
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
)

func main() {
	stile := flag.String("stile", "127.0.0.1:5625", "addresses of the lock servers")
	count := flag.Int("count", 3, "how many licences there are, the same number on all machines")
	lease := flag.Duration("lease", 10*time.Second, "how long after a machine's death its licences are free")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Dial(ctx, *stile)
	if err != nil {
		log.Fatal(err)
	}
	var all sync.WaitGroup
	var failed atomic.Int64
	for _, scene := range flag.Args() {
		all.Go(func() {
			// The scenes of all machines wait in one queue.
			err := c.Do(ctx, "licences/render", func(ctx context.Context, _ *client.Lock) error {
				return render(ctx, scene)
			}, client.Share(*count), client.Lease(*lease))
			if err != nil {
				log.Printf("%s: %v", scene, err)
				failed.Add(1)
			}
		})
	}
	all.Wait()
	c.Close()
	if failed.Load() > 0 {
		log.Fatalf("%d of %d scenes failed", failed.Load(), flag.NArg())
	}
}

// render stands for your work. It must stop when ctx ends: the licence is lost
// then.
func render(ctx context.Context, scene string) error {
	fmt.Println(scene, "begins", time.Now().UnixMilli())
	defer func() { fmt.Println(scene, "ends", time.Now().UnixMilli()) }()
	select {
	case <-time.After(300 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
