package client

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"
)

// heldBy is a server at which token 7 holds every key.
func heldBy(fields string) func(c *sconn, r request4) {
	return func(c *sconn, r request4) {
		switch {
		case r.op == opW:
			c.send("W %s 7 20 1%s", r.key, fields)
		case r.op != opA, strings.Contains(r.key, "#resumed-"):
			obliging(c, r)
		case r.wait != 0:
			time.AfterFunc(max(r.wait, time.Millisecond), func() { c.send("T %s%s", r.key, fields) })
		}
	}
}

const (
	backupFields = " held=10.75 waiting=3 by=backup@db1:417"
	backupText   = "held by backup@db1:417 for 10 s, 3 waiting"
)

func TestTimeoutAndHolderNameTheHolder(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("a:1", heldBy(backupFields), values)
		c := w.client("a:1")
		want := Holder{Token: 7, Left: 20 * time.Second, Holders: 1, By: "backup@db1:417", HeldFor: 10750 * time.Millisecond, Waiting: 3}
		h, err := c.Holder(bg, "k")
		if err != nil || *h != want {
			t.Errorf("Holder: %+v, %v", h, err)
		}
		for _, keys := range [][]string{{"k"}, {"k", "l"}} {
			_, err = c.AcquireAll(bg, keys, Wait(time.Second))
			e, _ := errors.AsType[*Error](err)
			if e.Err != ErrTimeout || e.HeldFor != want.HeldFor || !strings.HasSuffix(e.Error(), ": "+backupText) {
				t.Errorf("%v: %#v", keys, e)
			}
		}
		s.script(heldBy(""))
		_, err = c.TryAcquire(bg, "k")
		if strings.Contains(err.Error(), "held") {
			t.Errorf("with a server that does not name the holder: %v", err)
		}
	})
}

func TestLongWaitIsLogged(t *testing.T) {
	wait := func(c *Client, key string) { _, _ = c.Acquire(bg, key) } // until Close
	one := func(c *Client) { wait(c, "k") }
	many := func(keys int) func(c *Client) {
		return func(c *Client) {
			for i := range 30 {
				go wait(c, strconv.Itoa(i%keys))
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	for name, test := range map[string]struct {
		fields string
		call   func(c *Client)
		count  int
		text   string
	}{
		"acquire":   {backupFields, one, 1, `still waiting" key=k holder="` + backupText + `"`},
		"no fields": {"", one, 0, "still waiting"},
		"two keys":  {backupFields, many(2), 2, backupText},
		"many keys": {backupFields, many(30), 10, backupText},
		"lead":      {backupFields, func(c *Client) { termOf(c) }, 0, "still waiting"},
		"once":      {backupFields, func(c *Client) { _, _ = c.RunOnce(bg, "k", Every(time.Hour), nil, Wait(time.Minute)) }, 1, backupText},
		"own name":  {" held=1 by=" + defaultName(), one, 1, "s; the holder has the name of this process\""},
		"own token": {backupFields, func(c *Client) {
			_, _ = c.Resume(bg, "k", 7)
			one(c)
		}, 1, "the holder is this process"},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				var log warnings
				w.server("a:1", heldBy(test.fields), values)
				c := w.client("a:1", log.option())
				_, _ = c.TryAcquire(bg, "earlier") // starts the timer that all calls share
				time.Sleep(3 * time.Second)
				go test.call(c)
				time.Sleep(longWait / 2)
				go func() { _, _ = c.Acquire(bg, "later", Wait(9*time.Second)) }() // must not delay the older call
				time.Sleep(longWait/2 - time.Millisecond)
				log.want(t, 0, "still waiting")
				time.Sleep(time.Second)
				log.want(t, test.count, test.text)
				time.Sleep(time.Minute)
				log.want(t, test.count, "still waiting")
			})
		})
	}
}
