//go:build linux

package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
)

const (
	burstLease = 12 * time.Second
	// In burstPause the renewal of every lock falls due. After it, each lock has a third of its lease left, or more.
	burstPause = burstLease / 3
)

// burstSize returns the numbers of the holder's locks and of its waiting calls. A connection owes 1,024 answers at most (SPEC.md 3.6).
func (tr *trial) burstSize() (locks, waiters int) {
	switch tr.name {
	case callers.CommandCaller:
		return 1000, 0 // the most keys that one command takes
	case "go":
		return 12_000, 2000
	}
	return 1500, 300 // some testees have a thread for each
}

// burst pauses the node until more renewals are due than the holder's connections have places for.
func (tr *trial) burst() {
	locks, waiters := tr.burstSize()
	tr.startHolder(tr.node.Addr)
	serveWaiters := tr.queueWaiters(numbered("busy/", waiters))
	keys := numbered("held/", locks)
	tokens := tr.holder.hold(keys, burstLease)

	ok(tr.t, tr.node.Cmd.Process.Signal(syscall.SIGSTOP))
	paused := time.Now()
	time.Sleep(burstPause)
	ok(tr.t, tr.node.Cmd.Process.Signal(syscall.SIGCONT))
	// By then every lease has ended that was not renewed after the pause.
	time.Sleep(time.Until(paused.Add(burstLease + time.Second)))

	tr.judgeKeys(keys, tokens)
	if tr.lost == 0 {
		serveWaiters()
	}
}

func numbered(prefix string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// queueWaiters has the holder wait for keys that the rival holds. serve releases these, and expects the grants.
func (tr *trial) queueWaiters(keys []string) (serve func()) {
	if len(keys) == 0 {
		return func() {}
	}
	library := tr.holder.(*libraryVictim)
	locks, calls := make([]*client.Lock, len(keys)), make([]*testee.Call, len(keys))
	ok(tr.t, forEach(keys, func(i int, key string) (err error) {
		locks[i], err = tr.rival.Acquire(tr.t.Context(), key, client.Lease(time.Hour))
		if err == nil {
			calls[i], err = library.session.Send(acquireRequest(key, time.Hour))
		}
		return err
	}))
	tr.until("all calls wait at the node", func() bool { return tr.waiting() >= len(keys) })
	return func() {
		ok(tr.t, forEach(keys, func(i int, _ string) error {
			err := locks[i].Release(tr.t.Context())
			if err == nil {
				_, err = library.await(calls[i])
			}
			return err
		}))
	}
}

func (tr *trial) waiting() int {
	response, err := http.Get("http://" + tr.node.Admin + "/status")
	ok(tr.t, err)
	defer func() { _ = response.Body.Close() }()
	var status struct{ Waiting int }
	ok(tr.t, json.NewDecoder(response.Body).Decode(&status))
	return status.Waiting
}

// judgeKeys compares what the node knows of each key with what the work was told.
func (tr *trial) judgeKeys(keys []string, tokens []uint64) {
	isHeld := make([]bool, len(keys))
	ok(tr.t, forEach(keys, func(i int, key string) error {
		holder, err := tr.rival.Holder(tr.t.Context(), key)
		isHeld[i] = holder != nil && holder.Token == tokens[i]
		return err
	}))
	if slices.Contains(isHeld, false) {
		time.Sleep(timeToTell) // a lease may have ended just now
	}
	for i := range keys {
		_, wasTold := tr.holder.told(i)
		if wasTold || !isHeld[i] {
			tr.lost++
		}
		if !wasTold && !isHeld[i] {
			tr.untold++
		}
	}
}
