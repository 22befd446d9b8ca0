package client

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/internal/mutants/internal/durable"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// Program is the plain client as a testee, within this process.
func Program(name string, f Faults) testee.Program {
	return testee.Func{Name: name, Run: func(in io.Reader, out io.Writer) {
		d := &driver{f: f, out: json.NewEncoder(out), calls: map[int]context.CancelFunc{}, locks: map[int]*lock{}}
		d.lifeline.fault = f.exit
		d.run(in)
	}}
}

type driver struct {
	f     Faults
	mu    durable.Mutex
	out   *json.Encoder
	c     *Client
	calls map[int]context.CancelFunc
	locks map[int]*lock

	closed   bool
	lifeline lifeline
}

func (d *driver) write(v any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.out.Encode(v)
}

func (d *driver) run(in io.Reader) {
	profiles := []string{"core", "keep", "ping", "hello", "resume", "share", "value", "secret", "limits", "fast_release", "fork", "block", "forget", "exit", "renew", "enter"}
	d.write(testee.Hello{Contract: testee.Contract, Client: "plain", Version: "1", Profiles: profiles})
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<20)
	var running sync.WaitGroup
	for lines.Scan() {
		var r testee.Request
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		d.mu.Lock()
		d.calls[r.ID] = cancel
		d.mu.Unlock()
		running.Go(func() {
			reply := d.do(ctx, r)
			reply.ID = r.ID
			d.write(reply)
		})
	}
	d.mu.Lock()
	c := d.c
	for _, cancel := range d.calls {
		cancel()
	}
	d.mu.Unlock()
	d.lifeline.end(false)
	if c != nil {
		c.close()
	}
	running.Wait()
}

func (d *driver) do(ctx context.Context, r testee.Request) testee.Reply {
	d.mu.Lock()
	c, l, cancel := d.c, d.locks[r.Lock], d.calls[r.Call]
	d.mu.Unlock()
	ms := func(n *int64) time.Duration {
		if n == nil {
			return 0
		}
		return time.Duration(*n) * time.Millisecond
	}
	inBlock := r.Do == "enter"
	if inBlock {
		if r.Do = "acquire"; r.Keys != nil {
			r.Do = "acquire_all"
		}
	}
	switch r.Do {
	case "dial":
		if r.Secret != "" && !d.f.SecretUnchecked && !protocol.ValidSecret([]byte(r.Secret)) {
			return testee.Reply{Error: "bad_argument", Outcome: "no", Text: "a secret that the wire can't carry"}
		}
		c := dial(d.f, r.Addrs, r.Secret, r.OnlyListed, time.Duration(r.RetryForMS)*time.Millisecond)
		c.mu.Lock()
		c.fast = r.FastRelease
		d.lifeline.start(c, r)
		c.mu.Unlock()
		d.mu.Lock()
		d.c = c
		d.mu.Unlock()
		return testee.Reply{OK: true}
	case "holder":
		return either(c.holder(ctx, *r.Key, ""))
	case "watch":
		return either(c.watch(ctx, *r.Key, r.Count))
	case "once":
		return either(c.once(ctx, *r.Key, period{ms(&r.PeriodMS), r.Period == "minute"}, ms(r.WaitMS), ms(r.LeaseMS), r.Fail))
	case "acquire_all":
		l, f := c.acquireAll(ctx, r.Keys, ms(r.WaitMS), ms(r.LeaseMS))
		d.mu.Lock()
		defer d.mu.Unlock()
		d.locks[r.ID] = l
		return either(testee.Reply{OK: true}, f)
	case "acquire", "resume":
		value, _ := hex.DecodeString(r.Value)
		var l *lock
		var f *failure
		if r.Do == "resume" {
			l, f = c.resume(ctx, *r.Key, r.Token, ms(r.LeaseMS))
		} else {
			l, f = c.acquire(ctx, *r.Key, ms(r.WaitMS), ms(r.LeaseMS), r.Share, string(value))
		}
		if f != nil && inBlock && d.f.EntersWithoutGrant {
			return testee.Reply{OK: true}
		}
		if f != nil {
			return describe(f)
		}
		d.mu.Lock()
		for id, older := range d.locks {
			if (d.f.TokenOfTheKey || d.f.OneTokenPerKey && r.Share != nil) && older.key == l.key {
				d.locks[id] = l
			}
		}
		d.locks[r.ID] = l
		d.mu.Unlock()
		c.mu.Lock()
		l.tell = func() { d.write(map[string]any{"event": "lost", "lock": r.ID}) }
		if inBlock && d.f.WorkNotTold {
			l.tell = func() {}
		}
		if l.lost {
			go l.tell()
		}
		c.mu.Unlock()
		if r.Renew && !d.f.NeverRenews {
			go d.renew(ctx, r.ID, l, ms(r.LeaseMS))
		}
		return testee.Reply{OK: true, Token: l.token, ExpiresInMS: left(l)}
	case "cancel":
		cancel()
		return testee.Reply{OK: true}
	case "close":
		d.close(c)
		return testee.Reply{OK: true}
	case "block":
		d.block(c, time.Duration(r.MS)*time.Millisecond)
		return testee.Reply{OK: true}
	}
	if l == nil {
		return testee.Reply{Failed: fmt.Sprintf("no lock %d", r.Lock)}
	}
	switch r.Do {
	case "fork":
		return d.fork(ctx, c, l, *r.Key)
	case "detach":
		l.detach()
		d.lifeline.untie(l.key, l.token)
		if r.Exit {
			d.lifeline.end(false)
		}
		return testee.Reply{OK: true}
	case "forget":
		d.mu.Lock()
		delete(d.locks, r.Lock)
		d.mu.Unlock()
		return testee.Reply{OK: true}
	case "leave":
		f := l.endBlock(ctx, r.Fail)
		if r.Exit {
			c.close()
		} else if r.Again && f == nil {
			try := testee.Request{ID: r.ID, Do: "acquire", Key: &l.key, WaitMS: new(int64(-1)), LeaseMS: new(int64(30_000))}
			reply := d.do(ctx, try)
			if reply.OK || l.fastEnded == nil {
				return reply
			}
			<-l.fastEnded
			return d.do(ctx, try)
		}
		return either(testee.Reply{OK: true}, f)
	case "release":
		if d.isClosed() {
			return d.releaseAfterClose(ctx, c, l)
		}
		if d.f.ExplicitIsFast {
			return either(testee.Reply{OK: true}, l.leave(ctx))
		}
		for _, other := range l.others {
			other.release(ctx)
		}
		if f := l.release(ctx); f != nil {
			return describe(f)
		}
		return testee.Reply{OK: true}
	case "keep":
		if f := l.keep(ctx, ms(r.LeaseMS)); f != nil {
			return describe(f)
		}
		return testee.Reply{OK: true, ExpiresInMS: left(l)}
	case "lock":
		c.mu.Lock()
		held := !l.lost && (!l.released || l.seemsHeld) && !l.detached && time.Now().Before(l.expires)
		c.mu.Unlock()
		return testee.Reply{OK: true, Held: &held, ExpiresInMS: left(l)}
	}
	return testee.Reply{Unsupported: r.Do}
}

// renew renews a lock until it is lost or forgotten.
func (d *driver) renew(ctx context.Context, id int, l *lock, lease time.Duration) {
	for {
		l.c.mu.Lock()
		granted := l.lease
		l.c.mu.Unlock()
		if d.f.RenewsByTheAsked {
			granted = lease
		}
		select {
		case <-time.After(granted / 3):
		case <-ctx.Done():
			return
		}
		d.mu.Lock()
		_, had := d.locks[id]
		_, hasNewer := d.locks[id+1]
		d.mu.Unlock()
		if hasNewer && d.f.RenewsTheNewest {
			return
		}
		if !had && !d.f.RenewsTheForgotten || l.keep(context.Background(), lease) != nil {
			return
		}
	}
}

// block pauses the client by holding its mutex.
func (d *driver) block(c *Client, t time.Duration) {
	d.mu.Lock()
	locks := slices.Collect(maps.Values(d.locks))
	d.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.f.LeaseStandsStill {
		for _, l := range locks {
			l.expires = l.expires.Add(t)
			l.arm()
		}
	}
	time.Sleep(t)
}

// fork simulates a child process.
func (d *driver) fork(ctx context.Context, c *Client, l *lock, key string) testee.Reply {
	if d.f.ForkedLocks {
		l.release(ctx)
	}
	child := c
	if !d.f.ForkedConnections {
		var addrs []string
		for _, s := range c.slots {
			addrs = append(addrs, s.addr)
		}
		child = dial(d.f, addrs, c.secret, c.only, c.retry)
		defer child.close()
		if d.f.ForkedNonces {
			c.mu.Lock()
			child.prefix, child.count = c.prefix, c.count
			c.mu.Unlock()
		}
	}
	if _, f := child.acquire(ctx, key, 0, 30*time.Second, nil, ""); f != nil {
		return describe(f)
	}
	return testee.Reply{OK: true}
}

func either(r testee.Reply, f *failure) testee.Reply {
	if f != nil {
		return describe(f)
	}
	return r
}

func describe(f *failure) testee.Reply {
	return testee.Reply{Error: f.kind, Code: f.code, Outcome: f.outcome, Text: f.text}
}

func left(l *lock) *float64 {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	ms := float64(time.Until(l.expires).Microseconds()) / 1000
	return &ms
}
