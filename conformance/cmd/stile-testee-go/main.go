// Command stile-testee-go is the testee of the Go client, and an example of the
// contract in conformance/TESTEE.md. It reads commands from stdin, one JSON object
// per line, calls the client library, and writes the results to stdout.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/client"
)

type request struct {
	ID         int      `json:"id"`
	Do         string   `json:"do"`
	Addrs      []string `json:"addrs"`
	Secret     string   `json:"secret"`
	OnlyListed bool     `json:"only_listed"`
	RetryForMS int64    `json:"retry_for_ms"`
	Key        string   `json:"key"`
	WaitMS     int64    `json:"wait_ms"`
	LeaseMS    int64    `json:"lease_ms"`
	Share      *int     `json:"share"`
	Lock       int      `json:"lock"`
	Call       int      `json:"call"`
	Value      string   `json:"value"`
	Keys       []string `json:"keys"`
	Count      int      `json:"count"`
	PeriodMS   int64    `json:"period_ms"`
	Period     string   `json:"period"`
	Token      uint64   `json:"token,string"`
	Fail       bool     `json:"fail"`
	Renew      bool     `json:"renew"`

	FreeAfterExitMS *int64 `json:"free_after_exit_ms"`

	FastRelease bool `json:"fast_release"`
	Exit        bool `json:"exit"`
	Again       bool `json:"again"`
}

type reply map[string]any

// testee has the client and, by the id of the request that made them, the
// calls under way and the locks.
type testee struct {
	mu     sync.Mutex
	out    *json.Encoder
	c      *client.Client
	calls  map[int]context.CancelFunc
	locks  map[int]*client.Lock
	sets   map[int]*client.Locks
	blocks map[int]chan request // gets the leave
}

// version is that of this program's module, which is released together with the client.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	return "devel"
}

func main() { run(os.Stdin, os.Stdout) }

func run(stdin io.Reader, stdout io.Writer) {
	t := &testee{out: json.NewEncoder(stdout), calls: map[int]context.CancelFunc{}, locks: map[int]*client.Lock{}, sets: map[int]*client.Locks{}, blocks: map[int]chan request{}}
	t.write(reply{
		"stile_testee": 1, "client": "stile-go", "version": version(),
		"profiles": []string{"core", "keep", "ping", "hello", "resume", "share", "value", "secret", "limits", "fast_release", "exit", "renew", "enter"},
	})
	in := bufio.NewScanner(stdin)
	in.Buffer(nil, 1<<20)
	for in.Scan() {
		var r request
		if err := json.Unmarshal(in.Bytes(), &r); err != nil {
			fmt.Fprintln(os.Stderr, "bad line:", err)
			os.Exit(1)
		}
		// Each command runs in its own goroutine, so a waiting acquire blocks no other
		// command. Register it first: the next line may cancel it.
		ctx, cancel := context.WithCancel(context.Background())
		t.mu.Lock()
		t.calls[r.ID] = cancel
		t.mu.Unlock()
		go func() {
			if answer := t.do(ctx, r); answer != nil {
				t.reply(r, answer)
			}
		}()
	}
	if t.c != nil { // end of input: finish and exit
		t.c.Close()
	}
}

// write writes one line. Whole lines only: replies come from many goroutines.
func (t *testee) write(v reply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.out.Encode(v)
}

func (t *testee) reply(r request, answer reply) {
	answer["id"] = r.ID
	t.write(answer)
}

// do carries a command out, and returns its reply; nil if a block writes that.
func (t *testee) do(ctx context.Context, r request) reply {
	t.mu.Lock()
	c, lock, set, cancel := t.c, t.locks[r.Lock], t.sets[r.Lock], t.calls[r.Call]
	t.mu.Unlock()
	if c == nil && r.Do != "dial" {
		return reply{"failed": r.Do + ": no dial before"}
	}
	value, err := hex.DecodeString(r.Value)
	if err != nil {
		return reply{"failed": "value: " + err.Error()}
	}
	opts := []client.AcquireOption{client.Wait(ms(r.WaitMS)), client.Lease(ms(r.LeaseMS)), client.Value(string(value))}
	if r.Share != nil && *r.Share == 0 {
		opts = append(opts, client.Shared())
	} else if r.Share != nil {
		opts = append(opts, client.Share(*r.Share))
	}
	if r.Renew {
		opts = append(opts, client.Renewed())
	}
	switch r.Do {
	case "dial":
		var opts []client.Option
		if r.RetryForMS > 0 {
			opts = append(opts, client.RetryFor(ms(r.RetryForMS)))
		}
		if r.OnlyListed {
			opts = append(opts, client.OnlyListed())
		}
		if r.FastRelease {
			opts = append(opts, client.FastRelease())
		}
		if r.FreeAfterExitMS != nil {
			opts = append(opts, client.FreeAfterExit(ms(*r.FreeAfterExitMS)))
		}
		if r.Secret != "" {
			opts = append(opts, client.Secret(r.Secret))
		}
		c, err := client.Dial(ctx, strings.Join(r.Addrs, ","), opts...)
		if err != nil {
			return failed(err)
		}
		t.mu.Lock()
		t.c = c
		t.mu.Unlock()
		return reply{"ok": true}
	case "acquire":
		return t.acquire(ctx, c, r, opts...)
	case "resume":
		lock, err := c.Resume(ctx, r.Key, r.Token, client.Lease(ms(r.LeaseMS)))
		if err != nil {
			return failed(err)
		}
		return t.granted(lock.Context(), r, lock)
	case "release_token": // for the fault test
		return or(reply{"ok": true}, c.Release(ctx, r.Key, r.Token))
	case "enter":
		return t.enter(ctx, c, r, opts)
	case "leave":
		return t.leave(r)
	case "acquire_all":
		set, err := c.AcquireAll(ctx, r.Keys, opts...)
		if err == nil {
			for _, key := range r.Keys {
				endDefaultRenewal(set.Lock(key))
			}
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.sets[r.ID] = set
		return or(reply{"ok": true}, err)
	case "holder":
		h, err := c.Holder(ctx, r.Key)
		return or(holder(h), err)
	case "watch":
		var seen []reply
		for h, err := range c.Watch(ctx, r.Key) {
			if seen = append(seen, holder(h)); err != nil || len(seen) == r.Count {
				return or(reply{"ok": true, "seen": seen}, err)
			}
		}
	case "once":
		period := client.Every(ms(r.PeriodMS))
		if r.Period == "minute" {
			period = client.Minutes(1, time.UTC)
		}
		did, err := c.RunOnce(ctx, r.Key, period, func(context.Context, *client.Lock) error {
			if r.Fail {
				return errors.New("the job failed")
			}
			return nil
		}, opts...)
		result := "busy"
		if did.Ran {
			result = "ran"
		} else if did.Skipped {
			result = "skipped"
		}
		return or(reply{"ok": true, "result": result, "by": did.By}, err)
	case "release":
		if set != nil {
			return or(reply{"ok": true}, set.Release(ctx))
		}
	case "cancel":
		if cancel == nil {
			return reply{"failed": fmt.Sprintf("cancel: no call %d", r.Call)}
		}
		cancel()
		return reply{"ok": true}
	case "close":
		c.Close()
		return reply{"ok": true}
	}
	if lock == nil {
		return reply{"failed": fmt.Sprintf("%s: no lock %d", r.Do, r.Lock)}
	}
	switch r.Do {
	case "release":
		if err := lock.Release(ctx); err != nil {
			return failed(err)
		}
		return reply{"ok": true}
	case "detach":
		lock.Detach()
		if r.Exit {
			os.Exit(0)
		}
		return reply{"ok": true}
	case "keep":
		if err := lock.Keep(ctx, ms(r.LeaseMS)); err != nil {
			return failed(err)
		}
		return reply{"ok": true, "expires_in_ms": left(lock)}
	case "lock":
		return reply{"ok": true, "held": lock.Context().Err() == nil, "expires_in_ms": left(lock)}
	}
	return reply{"unsupported": r.Do}
}

func (t *testee) acquire(ctx context.Context, c *client.Client, r request, opts ...client.AcquireOption) reply {
	lock, err := c.Acquire(ctx, r.Key, opts...)
	if err != nil {
		return failed(err)
	}
	endDefaultRenewal(lock)
	return t.granted(lock.Context(), r, lock)
}

// endDefaultRenewal leaves it to the request whether a lock is renewed.
func endDefaultRenewal(lock *client.Lock) {
	ended, end := context.WithCancel(context.Background())
	end()
	lock.Renew(ended)
}

// granted remembers a lock, and reports its loss when held, the context of its work, ends.
func (t *testee) granted(held context.Context, r request, lock *client.Lock) reply {
	t.mu.Lock()
	t.locks[r.ID] = lock
	t.mu.Unlock()
	context.AfterFunc(held, func() {
		cause := context.Cause(held)
		if errors.Is(cause, client.ErrLeaseLost) || errors.Is(cause, client.ErrClosed) {
			t.write(reply{"event": "lost", "lock": r.ID})
		}
	})
	return reply{"ok": true, "token": strconv.FormatUint(lock.Token(), 10), "expires_in_ms": left(lock)}
}

func or(r reply, err error) reply {
	if err != nil {
		return failed(err)
	}
	return r
}

func holder(h *client.Holder) reply {
	if h == nil {
		return reply{"ok": true, "held": false}
	}
	return reply{
		"ok": true, "held": true, "token": strconv.FormatUint(h.Token, 10), "holders": h.Holders,
		"expires_in_ms": h.Left.Milliseconds(), "value": hex.EncodeToString([]byte(h.Value)),
	}
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func left(l *client.Lock) float64 { return float64(time.Until(l.Expires()).Microseconds()) / 1000 }

// failed converts an error of the client into a reply.
func failed(err error) reply {
	r := reply{"error": "other", "text": err.Error()}
	r["outcome"] = map[client.Outcome]string{
		client.DidNotHappen: "no", client.MayHaveHappened: "maybe", client.Happened: "yes"}[client.OutcomeOf(err)]
	for kind, target := range map[string]error{
		"timeout": client.ErrTimeout, "not_held": client.ErrNotHeld, "no_connection": client.ErrNoConnection,
		"no_active": client.ErrNoActive, "undelivered": client.ErrUndelivered, "closed": client.ErrClosed,
		"bad_argument": client.ErrInvalid, "cancelled": context.Canceled, "unsupported": errors.ErrUnsupported,
	} {
		if errors.Is(err, target) {
			r["error"] = kind
		}
	}
	if errors.Is(err, client.ErrBadKey) {
		r["error"] = "bad_argument"
	}
	var refused *client.ServerError
	if errors.As(err, &refused) {
		r["error"], r["code"] = "refused", refused.Name
	}
	return r
}
