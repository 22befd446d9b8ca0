package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// busy is a cluster of three nodes that hold 2,000 keys, with a browser. The cases of one test share it.
type busy struct {
	*rig.Cluster
	browser context.Context
}

// TestABusyCluster uses the page as an operator does. The last case stops the active node.
func TestABusyCluster(t *testing.T) {
	t.Parallel()
	b := busy{startCluster(t, 3, "--failback-delay=manual"), newBrowser(t)}
	importer := hello(t, b.Node(1), "importer")
	const keys = 2000
	for i := range keys {
		ok(t, importer.Send("A stock/%04d 0 600", i))
	}
	for range keys {
		_, err := importer.Read(rig.Patience)
		ok(t, err)
	}

	t.Run("the first key is on the first screen", b.firstKeyIsOnTheFirstScreen)
	t.Run("a key without waiters is found", b.keyWithoutWaitersIsFound)
	t.Run("a long paste is no key", b.longPasteIsNoKey)
	t.Run("the named key comes first", b.namedKeyComesFirst)
	t.Run("the named key needs no scan", b.namedKeyNeedsNoScan)
	t.Run("matches are counted", b.matchesAreCounted)
	t.Run("a later page tells of more", b.laterPageTellsOfMore)
	t.Run("a search is as live as the header", b.searchIsAsLiveAsTheHeader)
	t.Run("a failed search says so", b.failedSearchSaysSo)
	t.Run("the next page begins at its top", b.nextPageBeginsAtItsTop)
	t.Run("the address keeps node and search", b.addressKeepsNodeAndSearch)
	t.Run("the search follows Back and Forward", b.searchFollowsBackAndForward)
	t.Run("a key shows its own past holders", b.keyShowsItsOwnPastHolders)
	t.Run("an unfolded key stays", b.unfoldedKeyStays)
	t.Run("a lease is judged by its own answer", b.leaseIsJudgedByItsOwnAnswer)
	t.Run("shared keys show their permits", b.sharedKeysShowTheirPermits)
	t.Run("each holder has its own commands", b.eachHolderHasItsOwnCommands)
	t.Run("past holders tell their limit", b.pastHoldersTellTheirLimit)
	t.Run("commands name every key", b.commandsNameEveryKey)
	t.Run("changes are in order", b.changesAreInOrder)
	t.Run("a search follows a failover", b.searchFollowsAFailover)
	t.Run("old data is not green", b.oldDataIsNotGreen)
}

// look opens the page of a server on a laptop's screen. The query may be empty.
func (b busy) look(t *testing.T, addr, query string) *tab {
	t.Helper()
	return openURL(t, b.browser, "http://"+addr+"/"+query, view(1280, 800, "prefers-color-scheme", "light"))
}

// session is a connection to a node, whose locks last for ten minutes.
type session struct {
	*rig.Conn
	t *testing.T
}

// hello connects to a node. The name may be followed by a secret.
func hello(t *testing.T, n *rig.Node, name string) session {
	t.Helper()
	conn, err := rig.Dial(n.Advertise)
	ok(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s := session{conn, t}
	s.ask("H 1 " + name)
	return s
}

// ask returns the fields of a successful answer.
func (s session) ask(line string) []string {
	s.t.Helper()
	answer, err := s.Ask(rig.Patience, "%s", line)
	ok(s.t, err)
	if !strings.HasPrefix(answer, line[:2]) {
		s.t.Fatalf("%s: %s", line, answer)
	}
	return strings.Split(answer, " ")
}

// take acquires a key, and returns the token.
func (s session) take(key string) string {
	s.t.Helper()
	return s.ask("A " + key + " 0 600")[2]
}

func (s session) release(key, token string) {
	s.t.Helper()
	s.ask("R " + key + " " + token)
}

// await returns when the session is in the queue of a key.
func (s session) await(key string) {
	s.t.Helper()
	ok(s.t, s.Send("A %s 0 600", key))
	s.ask("P queued")
}

// answerEdited answers a request with what the node answers, after edit has changed that.
func answerEdited(w http.ResponseWriter, r *http.Request, n *rig.Node, edit func(map[string]any)) {
	err := func() error {
		request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, "http://"+n.Admin+r.URL.RequestURI(), nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		var answer map[string]any
		err = json.NewDecoder(response.Body).Decode(&answer)
		if err != nil {
			return err
		}
		edit(answer)
		return json.NewEncoder(w).Encode(answer)
	}()
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
}

// onScreen is a script that tells whether all of an element is in the window.
func onScreen(selector string) string {
	return fmt.Sprintf(`(box => box.height > 0 && box.top >= 0 && box.bottom <= innerHeight)(document.querySelector(%q).getBoundingClientRect())`, selector)
}

// lacks fails the test if the elements show the text now.
func (p *tab) lacks(selector, text string) {
	p.t.Helper()
	shown := p.text(selector)
	if strings.Contains(shown, text) {
		p.t.Errorf("%s shows %q:\n%s", selector, text, shown)
	}
}
