package browser

import (
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func (b busy) keyShowsItsOwnPastHolders(t *testing.T) {
	earlier := hello(t, b.Node(1), "earlier")
	earlier.release("inv/42", earlier.take("inv/42"))
	others := hello(t, b.Node(1), "others")
	for i := range 20 {
		key := fmt.Sprint("inv/", 420+i%10)
		others.release(key, others.take(key))
	}
	holder := hello(t, b.Node(1), "holder")
	token := holder.take("inv/42")

	p := b.look(t, b.Node(1).Admin, "?order=key&prefix=inv/42")
	p.shows(firstKey, "inv/42", "holder")
	p.do(click(firstKey))
	p.shows("#list .detail", "by earlier", "stile history --exact -- 'inv/42'")
	p.lacks("#list .detail", "others")

	// A key that is free is found too, as long as the node remembers a holder.
	holder.release("inv/42", token)
	p = b.look(t, b.Node(1).Admin, "?prefix=inv/42")
	p.shows(firstKey, "inv/42 free")
	p.do(click(firstKey))
	p.shows("#list .detail", "by holder", "by earlier")
	p.lacks("#list .detail", "Token")
}

func (b busy) unfoldedKeyStays(t *testing.T) {
	const key = "watched/1"
	holder, waiter := hello(t, b.Node(1), "holder"), hello(t, b.Node(1), "waiter")
	token := holder.take(key)
	waiter.await(key)
	p := b.look(t, b.Node(1).Admin, "")
	p.shows("#list summary", key+" 1 waiting")
	eval[bool](p, `[...document.querySelectorAll('#list summary')].find(e => e.innerText.includes('watched/1')).click(), true`)
	p.shows("#list [open]", "Held by holder")

	holder.release(key, token)
	granted, err := waiter.Read(patience)
	ok(t, err)
	// This key shows that the page has a list from after the hand-over.
	holder.take("watched/2")
	hello(t, b.Node(1), "other").await("watched/2")
	p.shows("#list summary", "watched/2")
	p.shows("#list [open]", key+" no waiters", "Held by waiter")

	waiter.release(key, strings.Fields(granted)[2])
	p.shows("#list [open]", key+" free", "by waiter", "by holder")
	// Folding must not bring back the holder from before the key was unfolded.
	eval[bool](p, `(details => (details.ontoggle = () => window.folded = details.innerText, true))(document.querySelector('#list [open]'))`)
	p.do(click("#list [open] summary"))
	waitFor(p, `window.folded?.includes('free') === true`)
	waitFor(p, `!document.querySelector('#list').innerText.includes('watched/1')`)
	if !eval[bool](p, `document.querySelector('#keys').contains(document.activeElement)`) {
		t.Error("the focus has left the keys with the folded key")
	}
}

// The overview runs an hour ahead of what the page knows of the keys, whose leases last for ten minutes.
func (b busy) leaseIsJudgedByItsOwnAnswer(t *testing.T) {
	var later atomic.Bool
	proxy := behind(t, b.Node(1).Admin, func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case !later.Load():
			return true
		case r.URL.Path == "/overview":
			answerEdited(w, r, b.Node(1), func(overview map[string]any) {
				overview["time"] = time.Now().Add(time.Hour)
				overview["connections"] = 777
			})
		default:
			http.Error(w, "no newer answer", http.StatusBadGateway)
		}
		return false
	})
	pages := []*tab{b.look(t, proxy, "?order=key&prefix=stock/1234"), b.look(t, proxy, "")}
	for _, p := range pages {
		p.shows(firstKey, "lease ends in")
	}
	later.Store(true)
	for _, p := range pages {
		p.shows("#totals", "connections 777")
		p.shows(firstKey, "lease ends in")
	}
}

func (b busy) sharedKeysShowTheirPermits(t *testing.T) {
	for _, name := range []string{"ann", "bob"} {
		s := hello(t, b.Node(1), name)
		s.ask("A shared/pool 0 600 /5")
		s.ask("A shared/read 0 600 /0")
	}
	p := b.look(t, b.Node(1).Admin, "?order=key&prefix=shared/")
	p.shows("#list > li:nth-child(1) summary", "2 of 5 permits taken")
	p.shows("#list > li:nth-child(2) summary", "read lock with 2 holders")
	p.do(click("#list > li:nth-child(2) summary"))
	p.shows("#list .detail", "Held by ann", "Held by bob")
	p.lacks("#list", "at most")
}

func (b busy) eachHolderHasItsOwnCommands(t *testing.T) {
	const acquire = "A permits/pool 0 %d /5"
	alive, crashed := hello(t, b.Node(1), "alive"), hello(t, b.Node(1), "crashed")
	aliveToken := alive.ask(fmt.Sprintf(acquire, 7000))[2]
	crashedToken := crashed.ask(fmt.Sprintf(acquire, 600))[2]
	ok(t, crashed.Close())

	p := b.look(t, b.Node(1).Admin, "?prefix=permits/pool")
	p.shows(firstKey, "2 of 5 permits taken")
	p.do(click(firstKey))
	commands := func(token string) string {
		return fmt.Sprintf("stile break --soft --token %[1]s -- 'permits/pool' stile release --token %[1]s -- 'permits/pool'", token)
	}
	const first, second = ".holders dl:nth-child(1)", ".holders dl:nth-child(2)"
	p.shows(first, "Held by crashed", "State disconnected", "Token "+crashedToken, ", in 9 min", commands(crashedToken))
	p.shows(second, "Held by alive", "Token "+aliveToken, ", in 1 h 56 min", commands(aliveToken))
	p.lacks(second, "disconnected")
	p.shows("#list .detail", "only if its holder is dead")
	p.picture("semaphore")
}

func (b busy) pastHoldersTellTheirLimit(t *testing.T) {
	const limit = "A node remembers only the latest 10 holders of a key."
	earlier := hello(t, b.Node(1), "earlier")
	earlier.release("often", earlier.take("often"))
	p := b.look(t, b.Node(1).Admin, "?prefix=often")
	p.shows(firstKey, "often free")
	p.do(click(firstKey))
	p.shows("#list .past", "by earlier")
	p.lacks("#list .past", limit)

	for range 15 {
		earlier.release("often", earlier.take("often"))
	}
	p.shows("#list .past", limit)
	// The page has its own copy of the node's limit.
	listed := eval[int](p, `document.querySelectorAll('#list .past li').length`)
	if listed != 10 {
		t.Errorf("the page lists %d past holders", listed)
	}
}

// A shell runs each command that the page shows, with a stile that prints its last argument.
func (b busy) commandsNameEveryKey(t *testing.T) {
	holder := hello(t, b.Node(1), "holder")
	keys := []string{"odd/1/größe/注文", "odd/2/" + reversed, "odd/3/" + notText, "odd/4/%s\\n'\"$HOME\u00a0"}
	for _, key := range keys {
		holder.take(key)
	}
	p := b.look(t, b.Node(1).Admin, "?order=key&prefix="+url.QueryEscape("odd/"))
	p.shows("#list", "odd/4/")
	eval[bool](p, `document.querySelectorAll('#list details').forEach(e => e.open = true), true`)
	p.shows("#list .command", "-- '"+keys[0]+"'")
	for i, key := range keys {
		commands := fmt.Sprintf("#list > li:nth-child(%d) .command", i+1)
		p.shows(commands, "stile break", "stile release", "stile history")
		shell := exec.CommandContext(t.Context(), "sh", "-c", `stile() { for last; do :; done; printf '%s\n' "$last"; }`+"\n"+p.text(commands))
		printed, err := shell.CombinedOutput()
		if err != nil || string(printed) != strings.Repeat(key+"\n", 3) {
			t.Errorf("the commands for %q name %q: %v", key, printed, err)
		}
	}
}
