package node

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// setAccounts puts a file in force, in which the name of a secret file is the secret.
func setAccounts(t *testing.T, r *accounts.Registry, text string) {
	t.Helper()
	f, err := accounts.Parse([]byte(text), accounts.Sources{
		Secrets: func(name string) ([][]byte, error) { return [][]byte{[]byte(name)}, nil },
		Taken:   func([]byte) string { return "" },
	})
	if err != nil {
		t.Fatal(err)
	}
	r.Replace(f)
	synctest.Wait()
}

// withAccounts runs a test with a node whose own secret is root.
func withAccounts(t *testing.T, text string, f func(n *Node, as func(secret string) *talk)) {
	synctest.Test(t, func(t *testing.T) {
		r := accounts.NewRegistry()
		setAccounts(t, r, text)
		n := aloneNode(t, Config{Config: with(func(c *config.Config) { c.Accounts, c.Secrets = r, secrets.NewSet([]byte("root")) })})
		f(n, func(secret string) *talk {
			c := talkTo(t, n)
			if secret != "" {
				c.ask("H 1 client-of-" + secret + " " + secret)
			}
			return c
		})
	})
}

func (c *talk) ask(line string) string {
	c.t.Helper()
	c.say(line)
	return c.next()
}

func (c *talk) next() string {
	c.t.Helper()
	got, err := c.in.ReadString('\n')
	if err != nil {
		return "closed"
	}
	synctest.Wait()
	return strings.TrimSpace(got)
}

func (c *talk) want(line, begin string) {
	c.t.Helper()
	if got := c.ask(line); !strings.HasPrefix(got, begin) {
		c.t.Errorf("%s: received %q, want %q", line, got, begin)
	}
}

func TestEveryRequestWithEveryRight(t *testing.T) {
	const file = `
owner:    {secret-file: owner, keys: [a/, k]}
watcher:  {secret-file: watcher, keys: b/, watch: k}
stranger: {secret-file: stranger, keys: [key, K]}
`
	for request, served := range map[string]string{
		"A k -1 30": "T k", "A k -1 30 n1": "A k 1", "A k -1 30 /2 =v": "T k", "R k 1": "R k 1", "K k 1 5": "K k 1 5", "C k n1": "C k n1",
		"F k 1 5 =v": "F k 1 5", "W k": "W k 1", "W k 0 5": "W k 1",
	} {
		op := request[:1]
		watch := map[bool]string{true: served, false: "E " + op + " k forbidden"}[op == "W"]
		for secret, want := range map[string]string{
			"root": served, "owner": served, "watcher": watch, "stranger": "E " + op + " k forbidden",
			"": "E " + op + " k unauthorized", "wrong": "E " + op + " k unauthorized", "as:owner": "E " + op + " k unauthorized",
		} {
			withAccounts(t, file, func(n *Node, as func(string) *talk) {
				c := as(secret)
				free := ""
				if want[0] == 'E' {
					free = c.ask(request)
				}
				as("owner").want("A k 0 30 n1", "A k 1 30")
				held := c.ask(request)
				if !strings.HasPrefix(held, want) || want[0] == 'E' && held != free {
					t.Errorf("%s as %q: %q, and for a free key %q; want %q", request, secret, held, free, want)
				}
				if k, _ := n.Key([]byte("k"), 0); want[0] == 'E' && (k.Token != 1 || k.Record || k.Until.Sub(k.Since) != 30*time.Second) {
					t.Errorf("%s as %q has changed the key: %+v", request, secret, k)
				}
			})
		}
	}
}

func TestQuotas(t *testing.T) {
	const file = `
a: {secret-file: a, keys: k, max-held: 2, max-waiting: 2, max-connections: 2, max-lease: 1m}
b: {secret-file: b, keys: k}
`
	withAccounts(t, file, func(n *Node, as func(string) *talk) {
		a, b := as("a"), as("b")
		b.want("A k0 0 3600", "A k0 1 3600")
		a.want("A k1 0 3600 n1", "A k1 2 60")
		a.say("A k0 0 0 n2\nW k0 1 0")
		second := as("a")
		second.want("A k0 0 0", "E A k0 over-quota account a has max-waiting (2)")
		second.want("W k0 1 0", "E W k0 over-quota account a has max-waiting (2)")
		second.want("W k0", "W k0 1")
		second.want("A k2 0 0", "A k2 3 30")
		second.want("A k3 0 0", "E A k3 over-quota account a holds max-held (2)")
		second.want("A k1 0 0 n1", "A k1 2")
		second.want("K k1 2 3600", "K k1 2 60")
		second.want("F k2 3 3600 =done", "F k2 3 65")
		b.want("A k3 0 0", "A k3 4")
		as("a").want("A k4 0 0", "E ? ? limit account a has max-connections (2)")
		second.want("R k1 2", "R k1 2")
		second.want("A k4 0 0", "A k4 5")
		if u := n.Accounts()[0]; u.Held.Load() != 2 || u.Waiting.Load() != 2 || u.Grants != 3 || u.OverQuota.Load() != 4 {
			t.Errorf("held %d, waiting %d, %d grants, %d refusals", u.Held.Load(), u.Waiting.Load(), u.Grants, u.OverQuota.Load())
		}
		_ = a.nc.Close()
		time.Sleep(2 * time.Minute)
		as("a").want("W k4", "E W k4 not-held")
		if u := n.Accounts()[0]; u.Held.Load() != 0 || u.Waiting.Load() != 0 {
			t.Errorf("in the end: held %d, waiting %d", u.Held.Load(), u.Waiting.Load())
		}
	})
}

func TestHTTPRenewsAndReleasesAtMaxConnections(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: k, max-connections: 1}", func(n *Node, as func(string) *talk) {
		overHTTP := func() *talk {
			nc, _ := gateway{Node: n}.Local()
			c := &talk{t, nc, bufio.NewReader(nc)}
			c.want("H 1 http a", "H 1")
			return c
		}
		wantOpen := func(want int64) {
			t.Helper()
			synctest.Wait()
			if open := n.Accounts()[0].Connections.Load(); open != want {
				t.Errorf("%d connections count, want %d", open, want)
			}
		}
		const full = "E ? ? limit account a has max-connections (1)"
		a, web := as("a"), overHTTP()
		a.want("A k 0 30", "A k 1")
		web.want("K k 1 60", "K k 1 60")
		web.want("R k 1", "R k 1")
		overHTTP().want("A k 0 30", full)
		overHTTP().want("W k 0 5", full)
		wantOpen(1)
		_ = a.nc.Close()
		wantOpen(0)
		web.want("A k 0 30", "A k 2")
		web.want("W k", "W k 2")
		as("a").want("W k", full)
		_ = web.nc.Close()
		wantOpen(0)
	})
}

func TestLosingARight(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: [k, other]}", func(n *Node, as func(string) *talk) {
		a, watcher, root := as("a"), as("a"), as("root")
		a.want("A k 0 30 /0", "A k 1")
		a.want("A other 0 30", "A other 2")
		a.say("A k 0 30 n1")
		watcher.say("W k 1 0")
		root.say("A k 0 30 /0") // behind the writer

		setAccounts(t, n.accounts, "a: {secret-file: a, keys: other, watch: k}")
		if got := a.next(); !strings.HasPrefix(got, "E A k forbidden") {
			t.Errorf("the waiter received %q", got)
		}
		root.hear("A k 3 30")
		a.want("K k 1 30", "E K k forbidden")
		a.want("K other 2 30", "K other 2")
		watcher.hearNothing(time.Second)

		setAccounts(t, n.accounts, "{}")
		if got := watcher.next() + "; " + watcher.next(); got != "E W k forbidden account a was removed; closed" {
			t.Errorf("the watcher received %q", got)
		}
		as("").want("H 1 me a", "E H 1 unauthorized")
		as("").want("H 1 me", "E H 1 unauthorized this node asks for a secret, but the client has sent none")
		root.want("W other", "W other 2")
		time.Sleep(30 * time.Second)
		root.want("W other", "E W other not-held")
	})
}

func TestASecretMovesToAnAccount(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: a/}\nb: {secret-file: b, keys: b/}", func(n *Node, as func(string) *talk) {
		root, a, b := as("root"), as("a"), as("b")
		setAccounts(t, n.accounts, "a: {secret-file: root, keys: a/}\nb: {secret-file: b, keys: b/}\nc: {secret-file: a, keys: c/}")
		if got := root.next() + " " + a.next(); got != "closed closed" {
			t.Errorf("the connections with the old rights: %s", got)
		}
		b.want("A b/1 0 1", "A b/1")
	})
}

// However many connections flood, a renewal waits for one pause at most.
func TestAFloodOfRefusalsIsPaced(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: a/}", func(n *Node, as func(string) *talk) {
		holder, flood := as("a"), strings.Repeat("A b 0 0\n", 200)
		holder.want("A a/1 0 30", "A a/1 1")
		for range 20 {
			c := as("a")
			go func() { _, _ = io.Copy(io.Discard, c.in) }()
			go func() {
				for err := error(nil); err == nil; _, err = io.WriteString(c.nc, flood) {
				}
			}()
		}
		time.Sleep(100 * time.Millisecond)
		const allowed, chargedLater = 105_000, 20 * (connlimit.MaxPostponed + 200)
		if refused := n.Accounts()[0].Forbidden.Load(); refused > allowed+chargedLater {
			t.Errorf("%d refusals in 100 ms", refused)
		}
		began := time.Now()
		go func() { _, _ = io.WriteString(holder.nc, flood+flood+"K a/1 1 30\n") }()
		for line := ""; !strings.HasPrefix(line, "K a/1"); {
			var err error
			if line, err = holder.in.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the renewal took %v", took)
		}
	})
}

func TestBurstsOfAnAccountTakeTurns(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: a/}\nb: {secret-file: b, keys: b/}", func(n *Node, as func(string) *talk) {
		const size = 1000
		burst := func(name, dir string) {
			c, lines := as(name), ""
			for i := range size {
				lines += fmt.Sprintf("A %s/%s/%d 0 60\n", name, dir, i)
			}
			go func() { _, _ = io.Copy(io.Discard, c.in) }()
			go func() { _, _ = io.WriteString(c.nc, lines) }()
			synctest.Wait()
		}
		a, b := n.accounts.Named("a"), n.accounts.Named("b")
		for range cap(a.Turn) {
			<-a.Turn // other connections are at it
		}
		as("a").want("P alone", "P")
		time.Sleep(2 * time.Second)
		if burst("a", "alone"); a.Held.Load() != size {
			t.Errorf("an account that is alone holds %d", a.Held.Load())
		}
		burst("b", "first")
		burst("a", "second")
		if a.Held.Load() >= 2*size || b.Held.Load() != size {
			t.Errorf("a holds %d, b %d", a.Held.Load(), b.Held.Load())
		}
		as("a").want("A a/single 0 60", "A a/single")
		a.Turn <- struct{}{}
		synctest.Wait()
		if a.Held.Load() != 2*size+1 || len(a.Turn) != 1 {
			t.Errorf("after its turn a holds %d, and has %d turns", a.Held.Load(), len(a.Turn))
		}
	})
}

func TestPast(t *testing.T) {
	withAccounts(t, "a: {secret-file: a, keys: k}", func(n *Node, as func(string) *talk) {
		a, root := as("a"), as("root")
		a.want("A k 0 30 =first", "A k 1")
		root.say("A k 0 3")
		time.Sleep(2 * time.Second)
		a.want("R k 1", "R k 1")
		root.hear("A k 2 3")
		time.Sleep(4 * time.Second)
		a.want("A k 0 30 n1", "A k 3")
		a.want("C k n1", "C k")
		a.want("A k 0 30", "A k 4")
		if _, err := n.Break(t.Context(), []byte("k"), 4, "ann"); err != nil {
			t.Fatal(err)
		}
		a.want("A k 0 30", "A k 5")
		time.Sleep(time.Second)
		a.want("F k 5 10 =record", "F k 5")
		time.Sleep(time.Minute)
		lines, more := n.Past(func([]byte) bool { return true }, 5)
		var got []string
		for _, l := range lines {
			got = append(got, fmt.Sprintf("%s %d %s/%s %q waited %v held %v %s %s", l.Key, l.Token, l.Account, l.Client, l.Value, *l.Waited, *l.Held, l.Ended, l.By))
		}
		want := `k 5 a/client-of-a "record" waited 0 held 1 done |k 4 a/client-of-a "" waited 0 held 0 broken ann|` +
			`k 3 a/client-of-a "" waited 0 held 0 cancelled |k 2 /client-of-root "" waited 2 held 3 expired |k 1 a/client-of-a "first" waited 0 held 2 released `
		if strings.Join(got, "|") != want || more {
			t.Errorf("the past, with more %t:\n%s", more, strings.Join(got, "\n"))
		}
	})
}
