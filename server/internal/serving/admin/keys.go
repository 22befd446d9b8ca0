package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/serving/node"
)

const (
	defaultKeys, maxKeys       = 100, 10_000 // per page
	defaultWaiters, maxWaiters = 10, 1000    // per key
	// maxPageWaiters limits the waiters of all keys of a page, which then ends early.
	maxPageWaiters = 50_000
	// maxTop limits listings in another order than that of the keys.
	maxTop = 100
	// maxListings limits concurrent listings of operators: each may scan the whole table.
	maxListings = 2
	// maxIndented is the most keys of an indented page. Longer pages are for programs, and indenting is slow.
	maxIndented = 1000
)

// listing is the response to /keys.
type listing struct {
	Active  bool    `json:"active"`
	Node    string  `json:"node"`
	Held    int     `json:"held"`
	Waiting int     `json:"waiting"`
	Keys    []entry `json:"keys"`
	Next    string  `json:"next,omitempty"`
	NextHex string  `json:"next_hex,omitempty"`
	scanned
}

// scanned is there if the keys of a response are chosen by a background scan; see node.Scan.
type scanned struct {
	ScanTime    time.Time `json:"scan_time,omitzero"`
	ScanPending bool      `json:"scan_pending,omitempty"`
}

func scannedOf(s node.Scan) scanned { return scanned{instant(s.At), s.Pending} }

// entry is a held key. Programs that read every number as a double would round large
// tokens, so each token is also there as text.
type entry struct {
	key
	grant            // the first one
	Holders int      `json:"holders"`
	Others  []grant  `json:"others,omitempty"`
	Waiting int      `json:"waiting"`
	Waiters []waiter `json:"waiters,omitempty"`
}

type grant struct {
	Token  uint64    `json:"token"`
	Text   uint64    `json:"token_text,string"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	Holder client    `json:"holder"`
	Share  *int      `json:"share,omitempty"` // how many may hold the key together; 0: any number; missing: a lock

	Account  string `json:"account,omitempty"`
	Value    string `json:"value,omitempty"`
	ValueHex string `json:"value_hex,omitempty"` // instead, if it is not valid UTF-8
	Record   bool   `json:"record,omitempty"`    // the holder has finished, and left it behind
	Breaking bool   `json:"breaking,omitempty"`  // after a soft break
}

func grantOf(g *node.Grant) grant {
	value := keyOf([]byte(g.Value))
	return grant{
		Token: g.Token, Text: g.Token, Since: instant(g.Since), Until: instant(g.Until), Holder: clientOf(g.Holder), Share: shareOf(g.Share),
		Account: g.Account, Value: value.Key, ValueHex: value.Hex, Record: g.Record, Breaking: g.Breaking,
	}
}

// shareOf returns a share as a request has it on the wire, nil for a plain lock.
func shareOf(share uint16) *int {
	if share == 0 {
		return nil
	}
	return new(int(share) % protocol.AnyShare)
}

type waiter struct {
	client
	Since time.Time  `json:"since"`
	Until *time.Time `json:"until,omitempty"`
	Share *int       `json:"share,omitempty"` // as in grant
}

func entryOf(k *node.Key) entry {
	e := entry{key: keyOf(k.Key), grant: grantOf(&k.Grant), Holders: k.Holders, Waiting: k.Waiting}
	for i := range k.Others {
		e.Others = append(e.Others, grantOf(&k.Others[i]))
	}
	for _, w := range k.Waiters {
		listed := waiter{client: clientOf(w.Client), Since: instant(w.Since), Share: shareOf(w.Share)}
		if !w.Until.IsZero() {
			until := instant(w.Until)
			listed.Until = &until
		}
		e.Waiters = append(e.Waiters, listed)
	}
	return e
}

func entriesOf(keys []node.Key) []entry {
	list := make([]entry, 0, len(keys))
	for i := range keys {
		list = append(list, entryOf(&keys[i]))
	}
	return list
}

// keys is GET /keys.
func (s *Server) keys(w http.ResponseWriter, r *http.Request) {
	var q query
	values, err := url.ParseQuery(r.URL.RawQuery) // Query() would drop malformed parameters
	if err == nil {
		q, err = queryOf(values)
	}
	if err != nil {
		fail(w, http.StatusBadRequest, "bad-request", err.Error())
		return
	}
	scope := scopeOf(r)
	q.Only = scope.filter()
	// RFC 7240.
	q.atOnce = r.Header.Get("Prefer") == "wait=0" && q.Limit <= maxTop
	kind := s.listings
	if q.atOnce || q.key != nil {
		kind = s.quickReads
	}
	var result found
	scan := func() { result, err = s.find(r.Context(), scope, q) }
	s.list(r, kind, scan, func() {
		if err == nil { // or else the client is gone
			s.writeKeys(w, scope, q, result)
		}
	})
}

// found is the result of a query.
type found struct {
	keys []node.Key
	next []byte
	scan node.Scan
}

func (s *Server) writeKeys(w http.ResponseWriter, scope scope, q query, f found) {
	st := scope.state(state{Status: s.cfg.Node.Status()})
	p := listing{Node: s.cfg.Addr, Held: st.Held, Waiting: st.Waiting, Keys: entriesOf(f.keys), scanned: scannedOf(f.scan)}
	p.Active, _ = s.cfg.Node.Serving()
	if f.next != nil {
		k := keyOf(f.next)
		p.Next, p.NextHex = k.Key, k.Hex
	}
	if len(p.Keys) > maxIndented {
		writeIndented(w, http.StatusOK, p, "")
	} else {
		writeJSON(w, http.StatusOK, p)
	}
}

// find returns the keys that match the query, in its order.
func (s *Server) find(ctx context.Context, scope scope, q query) (f found, err error) {
	n, viewer := s.cfg.Node, scope.viewer(!q.atOnce)
	top := node.TopQuery{Prefix: q.Prefix, Most: q.Limit, Waiters: q.Waiters, Only: q.Only}
	switch {
	case q.key != nil:
		if k, ok := n.Key(q.key, q.Waiters); ok && (q.Only == nil || q.Only(q.key)) {
			f.keys = append(f.keys, k)
		}
	case q.order == "busiest":
		f.keys, _, f.scan, err = n.RecentTop(ctx, top, viewer)
	case q.order == "longest":
		_, f.keys, f.scan, err = n.RecentTop(ctx, top, viewer)
	case q.atOnce:
		f.keys, f.next, f.scan, err = n.RecentKeys(ctx, q.Query, viewer)
	default:
		f.keys, f.next, err = n.Keys(ctx, q.Query)
	}
	return f, err
}

// query has the parameters of /keys.
type query struct {
	node.Query
	key   []byte // only this key
	order string // busiest, longest; "": that of the keys

	atOnce bool // the client waits for no scan of a large table
}

// queryOf parses the parameters of /keys.
func queryOf(v url.Values) (q query, err error) {
	q.Query = node.Query{Limit: defaultKeys, Waiters: defaultWaiters, MaxWaiters: maxPageWaiters}
	known := []string{"key", "key_hex", "prefix", "prefix_hex", "after", "after_hex", "limit", "waiters", "order"}
	for name, values := range v {
		switch {
		case !slices.Contains(known, name):
			return q, fmt.Errorf("there is no parameter %q: want key, prefix, after (or key_hex, prefix_hex, after_hex), limit, waiters, order", name)
		case len(values) > 1:
			return q, fmt.Errorf("the parameter %s is given %d times", name, len(values))
		}
	}
	bytesOf := func(name string) ([]byte, error) {
		if v.Has(name) && v.Has(name+"_hex") {
			return nil, fmt.Errorf("give %s or %s_hex, not both", name, name)
		}
		if v.Has(name + "_hex") {
			b, err := hex.DecodeString(v.Get(name + "_hex"))
			if err != nil {
				return nil, fmt.Errorf("%s_hex is not a hexadecimal string of whole bytes: %w", name, err)
			}
			return b, nil
		}
		if v.Has(name) {
			return []byte(v.Get(name)), nil
		}
		return nil, nil
	}
	if q.key, err = bytesOf("key"); err != nil {
		return q, err
	}
	if q.Prefix, err = bytesOf("prefix"); err != nil {
		return q, err
	}
	if q.After, err = bytesOf("after"); err != nil {
		return q, err
	}
	for _, n := range []struct {
		name        string
		to          *int
		least, most int
	}{{"limit", &q.Limit, 1, maxKeys}, {"waiters", &q.Waiters, 0, maxWaiters}} {
		if !v.Has(n.name) {
			continue
		}
		i, err := strconv.Atoi(v.Get(n.name))
		if err != nil || i < n.least || i > n.most {
			return q, fmt.Errorf("%s is %q: want a number from %d to %d", n.name, v.Get(n.name), n.least, n.most)
		}
		*n.to = i
	}
	if q.key != nil && (q.Prefix != nil || q.After != nil || v.Has("order")) {
		return q, errors.New("key asks for one key: leave out prefix, after and order")
	}
	if v.Has("order") {
		q.order = v.Get("order")
		switch o := q.order; {
		case o != "busiest" && o != "longest":
			return q, fmt.Errorf("order is %q: want busiest or longest, or leave it out for the order of the keys", o)
		case q.After != nil:
			return q, errors.New("after is for the order of the keys: leave out order")
		case q.Limit > maxTop:
			return q, fmt.Errorf("limit is %d: with order, want at most %d", q.Limit, maxTop)
		}
	}
	return q, nil
}
