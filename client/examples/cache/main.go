// Cache reads exchange rates from a directory that many machines share. They read
// concurrently. When the rates are old, one machine reloads them and the others wait.
//
//	cache -dir /shared/rates -max-age 1m
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
)

func main() {
	stile := flag.String("stile", "127.0.0.1:5625", "addresses of the lock servers")
	dir := flag.String("dir", ".", "where the rates are")
	maxAge := flag.Duration("max-age", time.Minute, "how old they may be")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Dial(ctx, *stile)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) { // as often as you need them
		old := false
		err := c.Do(ctx, "rates", func(context.Context, *client.Lock) error {
			if old = isOld(*dir, *maxAge); old {
				return nil
			}
			return read(*dir)
		}, client.Shared())
		if err == nil && old { // a read lock can't be upgraded, so acquire the key again as the writer
			err = c.Do(ctx, "rates", func(_ context.Context, lock *client.Lock) error {
				if !isOld(*dir, *maxAge) {
					return nil // another machine was first
				}
				return load(*dir, lock)
			})
		}
		if err != nil && !errors.Is(err, context.Cause(ctx)) { // the signal itself is no failure
			log.Fatal(err)
		}
	}
}

func isOld(dir string, maxAge time.Duration) bool {
	info, err := os.Stat(filepath.Join(dir, "complete"))
	return err != nil || time.Since(info.ModTime()) > maxAge
}

// load writes files that belong together. The file "complete" exists only while they match.
// If a machine may be paused for longer than its lease, also pass lock to a guard of package fence.
func load(dir string, lock *client.Lock) error {
	fmt.Println("loads", lock.Token())
	err := os.RemoveAll(filepath.Join(dir, "complete"))
	for _, name := range []string{"usd", "eur", "complete"} {
		if err == nil && lock.Context().Err() == nil { // Do reports a lost lock
			err = os.WriteFile(filepath.Join(dir, name), fmt.Appendln(nil, lock.Token()), 0o666)
		}
	}
	return err
}

func read(dir string) error {
	usd, err1 := os.ReadFile(filepath.Join(dir, "usd"))
	eur, err2 := os.ReadFile(filepath.Join(dir, "eur"))
	fmt.Printf("reads %q %q\n", usd, eur)
	return errors.Join(err1, err2)
}
