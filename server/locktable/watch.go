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

	// Only Shard.Watch reads these flags. They are like MayQueue and NoQuotaToWait of Acquire.
	MayWait, NoQuotaToWait bool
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
	at      *list.Element // nil when it has ended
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
}

func (ws *watchers) add(w *watcher, until Time) {
	if ws.byKey == nil {
		ws.byKey, ws.bySession = map[string]*list.List{}, map[Session]map[string][]*watcher{}
	}
	if w.in = ws.byKey[w.key]; w.in == nil {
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
}

// takeWatcher removes the oldest watcher of the session and key. It returns nil if there is none.
func (s *Shard) takeWatcher(session Session, key string) *watcher {
	ws := &s.watchers
	keys := ws.bySession[session]
	all := keys[key]
	if len(all) == 0 {
		return nil
	}
	w := all[0]
	if keys[key] = all[1:]; len(all) == 1 {
		delete(keys, key)
	}
	if len(keys) == 0 {
		delete(ws.bySession, session)
	}
	ws.deadlines.remove(w.slot)
	if w.in.Remove(w.at); w.in.Len() == 0 && ws.byKey[key] == w.in {
		delete(ws.byKey, key)
	}
	w.at = nil
	s.usage.add(w.owner, 0, -1)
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

func (s *Shard) dropWatchers(session Session) {
	for key := range s.watchers.bySession[session] { // in any order
		for s.takeWatcher(session, key) != nil {
		}
	}
}

// WatchUnless tells the holder of a key. It causes exactly one sighting, now or later, unless its
// session is dropped first.
func (s *Shard) WatchUnless(now Time, w *Watch, unless Refusals) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	v := s.sight(string(w.Key))
	switch {
	case w.Wait < 0 || v.Token != w.Token:
		s.replyToWatch(w.Session, w.Tag, v, v)
	case unless.Wait != 0:
		s.replyToWatch(w.Session, w.Tag, v, Sighting{Key: v.Key, Kind: Refused, Code: unless.Wait})
	default:
		until := Never
		if w.Wait > 0 {
			until = s.now + Time(w.Wait)
		}
		s.watchers.add(&watcher{session: w.Session, tag: w.Tag, key: v.Key, owner: w.Owner}, until)
		s.usage.add(w.Owner, 0, 1)
	}
}

// RefuseWatch replies to a Watch that is malformed or can't be served, in the order of the requests.
func (s *Shard) RefuseWatch(now Time, session Session, tag uint64, key []byte, code protocol.Code) {
	s.begin(now)
	v := Sighting{Key: string(key), Kind: Refused, Code: code}
	if code == protocol.CodeForbidden {
		s.replyToWatch(session, tag, v, v)
	} else {
		s.replyToWatch(session, tag, s.sight(v.Key), v)
	}
}

// replyToWatch replies to a new request, and before that to the older ones of its session and key.
func (s *Shard) replyToWatch(session Session, tag uint64, toOlder, v Sighting) {
	for w := s.takeWatcher(session, v.Key); w != nil; w = s.takeWatcher(session, v.Key) {
		s.tell(w.session, w.tag, toOlder)
	}
	s.tell(session, tag, v)
}

// endWatcher replies to a watcher, and before that to the older ones of its session and key.
func (s *Shard) endWatcher(last *watcher, v Sighting) {
	for w := (*watcher)(nil); w != last; {
		w = s.takeWatcher(last.session, last.key)
		s.tell(w.session, w.tag, v)
	}
}

func (s *Shard) tell(session Session, tag uint64, v Sighting) {
	v.Session, v.Tag = session, tag
	s.sightings = append(s.sightings, v)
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
	for ws := &s.watchers; s.nextWatcher() <= s.now; {
		var w *watcher
		switch {
		case most <= 0:
			return true
		case s.standby || len(ws.due) == 0:
			w = ws.deadlines.items[0].v
		case ws.due[0].Len() > 0:
			w = ws.due[0].Front().Value.(*watcher)
		default:
			ws.due[0] = nil
			ws.due = ws.due[1:]
			continue
		}
		s.endWatcher(w, s.sight(w.key))
		most--
	}
	return false
}

// nextWatcher returns when advanceWatchers is due. On a standby, watchers wait until it is known
// which node is active.
func (s *Shard) nextWatcher() Time {
	switch ws := &s.watchers; {
	case len(ws.due) > 0 && !s.standby:
		return s.now
	case ws.deadlines.len() > 0:
		return Time(ws.deadlines.items[0].at)
	}
	return Never
}

// Watching returns the number of watchers.
func (s *Shard) Watching() int { return s.watchers.deadlines.len() }

// Sightings returns the replies to watches that the calls since the last Sightings have caused.
// They tell of the table after all changes so far. The slice is valid until the next call of a
// method.
func (s *Shard) Sightings() []Sighting {
	out := s.sightings
	s.sightings = s.sightings[:0]
	return out
}
