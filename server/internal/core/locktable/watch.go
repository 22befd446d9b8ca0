package locktable

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// Watch asks who holds a key, now or when that has changed (SPEC.md 4.7).
type Watch struct {
	Session Session
	Tag     uint64        // comes back in the sighting
	Key     []byte        // may be reused after the call
	Token   uint64        // of the holder that the client knows of; 0: none
	Wait    time.Duration // for another one; 0: no limit; negative: don't wait

	Owner *Owner // may be nil
}

// Sighting is the reply to one Watch. Those for the same session and key come in the order of
// the requests.
type Sighting struct {
	Session Session
	Tag     uint64
	Key     string
	Kind    Kind          // Seen, Refused or Moved
	Code    protocol.Code // if Refused: not-held if the key is free

	// If Seen: the holder with the lowest token, and the number of all.
	Token   uint64
	Lease   time.Duration // remaining, in whole milliseconds
	Value   string
	Holders int
}

// watcher is a Watch without a reply.
type watcher struct {
	session Session
	tag     uint64
	key     string
	owner   *Owner
	arrival uint64
	slot    int32
	in      *list.List    // of watchers.byKey or watchers.due
	at      *list.Element // in that list
}

func (w *watcher) setSlot(i int32) { w.slot = i }

// watchers are those of a shard. A change of the holder only marks them as due, at the same
// cost for any number, and Advance replies in portions. So they delay no release and no grant.
type watchers struct {
	byKey     map[string]*list.List // by arrival; all know the present holder
	due       []*list.List
	bySession map[Session]map[string][]*watcher // by arrival
	deadlines heap[*watcher]
	arrivals  uint64

	usage     *usage     // of the shard; a watcher counts as waiting
	sightings []Sighting // the replies that the caller has not taken yet
}

func (ws *watchers) len() int { return ws.deadlines.len() }

// anyAsleep reports whether wake could find a watcher. It spares most grants the look at their key.
func (ws *watchers) anyAsleep() bool { return len(ws.byKey) > 0 }

func (ws *watchers) add(w *watcher, until Time) {
	if ws.byKey == nil {
		ws.byKey, ws.bySession = map[string]*list.List{}, map[Session]map[string][]*watcher{}
	}
	w.in = ws.byKey[w.key]
	if w.in == nil {
		w.in = list.New()
		ws.byKey[w.key] = w.in
	}
	if ws.bySession[w.session] == nil {
		ws.bySession[w.session] = map[string][]*watcher{}
	}
	ws.arrivals++
	w.arrival, w.at = ws.arrivals, w.in.PushBack(w)
	ws.bySession[w.session][w.key] = append(ws.bySession[w.session][w.key], w)
	ws.deadlines.push(int64(until), w.arrival, w)
	ws.usage.add(w.owner, 0, 1)
}

// take removes the oldest watcher of the session and key. It returns nil if there is none.
func (ws *watchers) take(session Session, key string) *watcher {
	keys := ws.bySession[session]
	all := keys[key]
	if len(all) == 0 {
		return nil
	}
	w := all[0]
	keys[key] = all[1:]
	if len(all) == 1 {
		delete(keys, key)
	}
	if len(keys) == 0 {
		delete(ws.bySession, session)
	}
	ws.deadlines.remove(w.slot)
	w.in.Remove(w.at)
	if w.in.Len() == 0 && ws.byKey[key] == w.in {
		delete(ws.byKey, key)
	}
	ws.usage.add(w.owner, 0, -1)
	return w
}

// wake marks the watchers of a key as due.
func (ws *watchers) wake(key []byte) {
	if all := ws.byKey[string(key)]; all != nil {
		delete(ws.byKey, string(key))
		ws.due = append(ws.due, all)
	}
}

// wakeAll marks all watchers as due.
func (ws *watchers) wakeAll() {
	for _, w := range ws.byArrival() {
		ws.wake([]byte(w.key))
	}
}

func (ws *watchers) byArrival() (all []*watcher) {
	for _, it := range ws.deadlines.items {
		all = append(all, it.v)
	}
	slices.SortFunc(all, func(a, b *watcher) int { return cmp.Compare(a.arrival, b.arrival) })
	return all
}

// drop forgets the watchers of a session.
func (ws *watchers) drop(session Session) {
	for key := range ws.bySession[session] { // in any order
		for ws.take(session, key) != nil {
		}
	}
}

// replyAtOnce replies to a new request, and before that to the older ones of its session and key.
func (ws *watchers) replyAtOnce(session Session, tag uint64, toOlder, v Sighting) {
	for w := ws.take(session, v.Key); w != nil; w = ws.take(session, v.Key) {
		ws.send(w.session, w.tag, toOlder)
	}
	ws.send(session, tag, v)
}

// end replies to a watcher, and before that to the older ones of its session and key.
func (ws *watchers) end(last *watcher, v Sighting) {
	for w := (*watcher)(nil); w != last; {
		w = ws.take(last.session, last.key)
		ws.send(w.session, w.tag, v)
	}
}

// endAll replies to all watchers, in the order of their arrival.
func (ws *watchers) endAll(kind Kind, code protocol.Code) {
	for _, w := range ws.byArrival() {
		ws.end(w, Sighting{Key: w.key, Kind: kind, Code: code})
	}
	ws.due = nil
}

// endForbidden refuses the watchers whose owners have lost the right to them. Ending a watcher also ends
// older ones only, so the loop never meets one that has ended.
func (ws *watchers) endForbidden(allowed func(o *Owner, key []byte, watch bool) bool) {
	for _, w := range ws.byArrival() {
		if !allowed(w.owner, []byte(w.key), true) {
			ws.end(w, Sighting{Key: w.key, Kind: Refused, Code: protocol.CodeForbidden})
		}
	}
}

func (ws *watchers) send(session Session, tag uint64, v Sighting) {
	v.Session, v.Tag = session, tag
	ws.sightings = append(ws.sightings, v)
}

func (ws *watchers) takeSightings() []Sighting {
	out := ws.sightings
	ws.sightings = ws.sightings[:0]
	return out
}

// next returns when a watcher needs a reply. On a standby, watchers wait until it is known
// which node is active.
func (ws *watchers) next(now Time, standby bool) Time {
	switch {
	case len(ws.due) > 0 && !standby:
		return now
	case ws.deadlines.len() > 0:
		return Time(ws.deadlines.items[0].at)
	}
	return Never
}

// first returns the watcher that next has announced. It returns nil if all watchers of the first due
// key have ended meanwhile, and the caller asks next again.
func (ws *watchers) first(standby bool) *watcher {
	switch {
	case standby || len(ws.due) == 0:
		return ws.deadlines.items[0].v
	case ws.due[0].Len() > 0:
		return ws.due[0].Front().Value.(*watcher)
	}
	ws.due[0] = nil
	ws.due = ws.due[1:]
	return nil
}

// Watch tells the holder of a key. It causes exactly one sighting, now or later, unless its
// session is dropped first.
func (s *Shard) Watch(now Time, w *Watch, unless Refusals) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	v := s.sight(string(w.Key))
	switch {
	case w.Wait < 0 || v.Token != w.Token:
		s.watchers.replyAtOnce(w.Session, w.Tag, v, v)
	case unless.Wait != 0:
		s.watchers.replyAtOnce(w.Session, w.Tag, v, Sighting{Key: v.Key, Kind: Refused, Code: unless.Wait})
	default:
		until := Never
		if w.Wait > 0 {
			until = s.now + Time(w.Wait)
		}
		s.watchers.add(&watcher{session: w.Session, tag: w.Tag, key: v.Key, owner: w.Owner}, until)
	}
}

// RefuseWatch replies to a Watch that is malformed or can't be served, in the order of the requests.
func (s *Shard) RefuseWatch(now Time, session Session, tag uint64, key []byte, code protocol.Code) {
	s.begin(now)
	v := Sighting{Key: string(key), Kind: Refused, Code: code}
	if code == protocol.CodeForbidden { // the older watchers must not learn the holder either
		s.watchers.replyAtOnce(session, tag, v, v)
	} else {
		s.watchers.replyAtOnce(session, tag, s.sight(v.Key), v)
	}
}

// sight returns the present holder of a key. A shard that does not serve can't know it.
func (s *Shard) sight(key string) Sighting {
	v := Sighting{Key: key, Kind: Refused, Code: protocol.CodeNotHeld}
	if s.standby || s.frozen {
		v.Code = protocol.CodeNoActive
		return v
	}
	lock := s.find([]byte(key))
	if lock == nil {
		return v
	}
	if g := s.oldest(lock); g != nil {
		left := max(0, time.Duration(s.ends(g)-s.now)).Truncate(time.Millisecond)
		v = Sighting{Key: key, Kind: Seen, Token: g.token, Lease: left, Value: s.valueOfGrant(g), Holders: s.holderCount(lock)}
	}
	s.freeIfUnused(lock)
	return v
}

// advanceWatchers replies to at most `most` watchers that are due or whose wait is over, and
// reports whether there are more.
func (s *Shard) advanceWatchers(most int) (more bool) {
	for s.watchers.next(s.now, s.standby) <= s.now {
		if most <= 0 {
			return true
		}
		if w := s.watchers.first(s.standby); w != nil {
			s.watchers.end(w, s.sight(w.key))
			most--
		}
	}
	return false
}

// Watching returns the number of watchers.
func (s *Shard) Watching() int { return s.watchers.len() }

// Sightings returns the replies to watches that the calls since the last Sightings have caused.
// They tell of the table after all changes so far. The slice is valid until the next call of a
// method.
func (s *Shard) Sightings() []Sighting { return s.watchers.takeSightings() }
