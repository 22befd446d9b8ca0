package locktable

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// observer checks the effects by rules that a client could state, from the calls and
// effects alone. It shares no code with the model: it finds a mistake that was made in both
// the model and the Shard.
type observer struct {
	t        tb
	cfg      Config
	now      Time
	requests map[uint64]*observed // by tag
	pending  []*observed          // without a reply, in order of arrival
	keys     map[string]*observedKey
	finished map[observedID]Time // when it certainly finished
	used     map[observedID]bool
	granted  map[uint64]uint16 // all tokens, with their shares
	ending   struct {          // the grant that the current call ends
		key   string
		token uint64
		nonce Nonce
	}
}

type observed struct {
	tag       uint64
	session   Session
	key       string
	nonce     Nonce
	share     uint16
	until     Time
	malformed bool
	done      bool
	finished  bool // the request was finished when it was repeated
	delayed   bool // an older request of the session and key was pending before this call
}

type observedKey struct {
	newest  uint64                     // the greatest token seen
	holders map[uint64]*observedHolder // those that are known, by token
}

type observedHolder struct {
	ends  Time // the lease does not end earlier by itself
	nonce Nonce
	share uint16
}

type observedID struct {
	key   string
	nonce Nonce
}

func newObserver(t tb, cfg Config) *observer {
	return &observer{
		t: t, cfg: cfg,
		requests: map[uint64]*observed{},
		keys:     map[string]*observedKey{},
		finished: map[observedID]Time{},
		used:     map[observedID]bool{},
		granted:  map[uint64]uint16{},
	}
}

func (o *observer) of(key string) *observedKey {
	k := o.keys[key]
	if k == nil {
		k = &observedKey{holders: map[uint64]*observedHolder{}}
		o.keys[key] = k
	}
	return k
}

// alive returns the holder with this token if it must still hold the key, else nil.
func (o *observer) alive(k *observedKey, token uint64) *observedHolder {
	if h := k.holders[token]; h != nil && o.now < h.ends {
		return h
	}
	return nil
}

// checkHolder fails if the token can't have the key, as those that must hold it leave no room.
func (o *observer) checkHolder(key string, token uint64) {
	k := o.of(key)
	least, others := protocol.AnyShare, 0
	if share, seen := o.granted[token]; seen {
		least = max(1, int(share))
	}
	for other := range k.holders {
		if h := o.alive(k, other); h != nil && other != token {
			least, others = min(least, max(1, int(h.share))), others+1
		}
	}
	if others+1 > least {
		o.t.Fatalf("%d has %q, %d others hold it, and %d are allowed", token, key, others, least)
	}
}

func (o *observer) acquire(a *Acquire) {
	r := &observed{tag: a.Tag, session: a.Session, key: string(a.Key), nonce: a.Nonce, share: a.Share, until: Never}
	if a.Wait > 0 {
		r.until = o.now + Time(a.Wait)
	}
	if at, ok := o.finished[observedID{r.key, r.nonce}]; ok && o.now < at+Time(o.cfg.RememberFinished) {
		r.finished = true
	}
	o.used[observedID{r.key, r.nonce}] = true
	o.add(r)
}

func (o *observer) refuse(session Session, tag uint64, key string) {
	o.add(&observed{tag: tag, session: session, key: key, malformed: true})
}

func (o *observer) add(r *observed) {
	o.requests[r.tag] = r
	o.pending = append(o.pending, r)
}

// forgetLast is for a request that the table has deferred.
func (o *observer) forgetLast() { o.pending = o.pending[:len(o.pending)-1] }

// markFinished records that a request is finished. If few are remembered, it may be
// forgotten at any time, and nothing is certain.
func (o *observer) markFinished(key string, nonce Nonce) {
	if nonce != (Nonce{}) && o.cfg.MaxFinished >= 1000 {
		n := observedID{key, nonce}
		if at, ok := o.finished[n]; !ok || o.now >= at+Time(o.cfg.RememberFinished) {
			o.finished[n] = o.now
		}
	}
}

func (o *observer) release(key string, token uint64, ok bool) {
	k := o.of(key)
	if ok {
		o.checkHolder(key, token)
	} else if o.alive(k, token) != nil {
		o.t.Fatalf("%d could not release %q while it holds it", token, key)
	}
	if h := k.holders[token]; ok && h != nil {
		o.markFinished(key, h.nonce)
	}
}

func (o *observer) keep(key string, token uint64, lease time.Duration, ok bool) {
	k := o.of(key)
	if ok {
		o.checkHolder(key, token)
	} else if o.alive(k, token) != nil {
		o.t.Fatalf("%d could not keep %q while it holds it", token, key)
	}
	if h := k.holders[token]; ok && h != nil {
		h.ends = o.now + Time(lease)
	}
}

func (o *observer) cancel(key string, nonce Nonce) {
	// A cancel does not extend the time for which a finished request is remembered.
	// So only a new request, or that of the holder, certainly finishes now.
	n := observedID{key, nonce}
	k, holds := o.of(key), false
	for token := range k.holders {
		h := o.alive(k, token)
		holds = holds || h != nil && h.nonce == nonce
	}
	if holds || !o.used[n] {
		o.markFinished(key, nonce)
	}
	o.used[n] = true
}

func (o *observer) drop(session Session) {
	o.pending = slices.DeleteFunc(o.pending, func(r *observed) bool {
		if r.session == session {
			delete(o.requests, r.tag) // it must not get a reply any more
		}
		return r.session == session
	})
}

// grantEnds records that the current call ends a grant, given by its token or nonce. The
// call may have made that grant itself, if the lease before it had run out.
func (o *observer) grantEnds(key string, token uint64, nonce Nonce) {
	o.ending.key, o.ending.token, o.ending.nonce = key, token, nonce
	o.endHolder(key)
}

func (o *observer) endHolder(key string) {
	k, e := o.of(key), &o.ending
	if e.key != key {
		return
	}
	for token, h := range k.holders {
		if token == e.token || e.nonce != (Nonce{}) && h.nonce == e.nonce {
			delete(k.holders, token)
		}
	}
}

// older returns the first pending request before r that f accepts.
func (o *observer) older(r *observed, f func(*observed) bool) *observed {
	for _, p := range o.pending {
		if p == r {
			return nil
		}
		if f(p) {
			return p
		}
	}
	return nil
}

func (o *observer) effects(effects []Effect) {
	if len(effects) == 0 {
		return
	}
	for _, r := range o.pending {
		r.delayed = o.older(r, func(p *observed) bool { return p.session == r.session && p.key == r.key }) != nil
	}
	for i := range effects {
		o.effect(&effects[i])
	}
}

func (o *observer) effect(e *Effect) {
	r := o.requests[e.Tag]
	switch {
	case r == nil || r.session != e.Session || r.key != string(e.Key):
		o.t.Fatalf("%v: there is no such request", show([]Effect{*e}))
	case r.done:
		o.t.Fatalf("%v: a second reply", show([]Effect{*e}))
	}
	if p := o.older(r, func(p *observed) bool { return p.session == r.session && p.key == r.key }); p != nil {
		o.t.Fatalf("%v: #%d of the same session and key has no reply yet", show([]Effect{*e}), p.tag)
	}
	r.done = true
	if r.malformed && e.Kind != Refused {
		o.t.Fatalf("%v: but the request was malformed", show([]Effect{*e}))
	}
	if r.finished && (e.Kind != Refused || e.Code != protocol.CodeSpent) {
		o.t.Fatalf("%v: but the request was finished", show([]Effect{*e}))
	}
	switch e.Kind {
	case Granted:
		o.grant(r, e)
	case TimedOut:
		if !r.delayed {
			o.markFinished(r.key, r.nonce)
		}
	}
	o.pending = slices.DeleteFunc(o.pending, func(p *observed) bool { return p == r })
}

func (o *observer) grant(r *observed, e *Effect) {
	k := o.of(r.key)
	if !e.Repeat {
		if _, twice := o.granted[e.Token]; twice {
			o.t.Fatalf("%v: the token was granted before", show([]Effect{*e}))
		}
		o.granted[e.Token] = r.share
	}
	if !e.Repeat && !r.delayed {
		// Granted just now.
		if o.now >= r.until {
			o.t.Fatalf("%v: granted at %v, past its limit %v", show([]Effect{*e}), time.Duration(o.now), time.Duration(r.until))
		}
		if e.Token <= k.newest {
			o.t.Fatalf("%v: the key has had token %d", show([]Effect{*e}), k.newest)
		}
		if r.nonce == (Nonce{}) {
			// With a nonce, a request may have an older place, or have lost it.
			p := o.older(r, func(p *observed) bool {
				return p.key == r.key && p.nonce == (Nonce{}) && !p.malformed && !p.delayed && o.now < p.until
			})
			if p != nil {
				o.t.Fatalf("%v: #%d was queued before it", show([]Effect{*e}), p.tag)
			}
		}
	}
	if e.Lease > 0 {
		share, seen := o.granted[e.Token]
		if e.Token < k.newest && seen && share == 0 {
			o.t.Fatalf("%v: the key has had token %d", show([]Effect{*e}), k.newest)
		}
		if !seen { // the first reply was lost with its session, and a repeat may ask for any share (SPEC.md 6.7)
			share = protocol.AnyShare
		}
		o.checkHolder(r.key, e.Token)
		k.holders[e.Token] = &observedHolder{o.now + Time(e.Lease), r.nonce, share}
		o.endHolder(r.key)
	}
	k.newest = max(k.newest, e.Token)
}

// drained checks at the end that every request got a reply.
func (o *observer) drained(live []Session) {
	for _, r := range o.pending {
		if slices.Contains(live, r.session) {
			o.t.Fatalf("#%d never got a reply", r.tag)
		}
	}
}
