// README.md says what this program does.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/stile-lock/stile/client"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	locks, err := client.Dial(ctx, os.Args[1])
	must(err)
	key := os.Args[2]

	take := func(options ...client.AcquireOption) *client.Lock {
		lock, err := locks.Acquire(ctx, key, options...)
		must(err)
		fmt.Println(lock.Token())
		return lock
	}
	busy := func(options ...client.AcquireOption) {
		if _, err := locks.Acquire(ctx, key, options...); !errors.Is(err, client.ErrTimeout) {
			log.Fatalf("the acquire of a held key ended with %v, not with a timeout", err)
		}
	}

	first := take(client.Lease(3 * time.Second))
	go first.Renew(ctx)
	busy(client.Wait(3500 * time.Millisecond))
	waiter := make(chan *client.Lock)
	go func() { waiter <- take() }()
	time.Sleep(200 * time.Millisecond)
	must(first.Release(ctx))
	must((<-waiter).Release(ctx))

	a, b := take(client.Share(2)), take(client.Share(2))
	busy(client.Share(2), client.Wait(time.Second))
	must(a.Release(ctx))
	must(b.Release(ctx))
	must(take(client.Wait(20 * time.Second)).Release(ctx))
	must(locks.Close())
}
