package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The bugs of the profile value.
var (
	bugShortValues = add(Mutant{Name: "short-values", Clause: "2.9", // a value is cut after 255 bytes on the wire
		Fails: []string{"S-2.9-unchanged/longest"}})
	bugUpperValues = add(Mutant{Name: "upper-values", Clause: "2.9", // a value comes back in upper case, as valid UTF-8
		Fails: []string{"S-2.9-unchanged/bytes"}})
	bugDropsBadValues = add(Mutant{Name: "drops-bad-values", Clause: "2.9", // a malformed value is ignored
		Fails: []string{"S-2.9-malformed/too-long"}})
	bugFreeHasHolder = add(Mutant{Name: "free-has-holder", Clause: "4.7", // a free key is told to have a holder
		Fails: []string{"S-4.7-free"}})
	bugWaiterLosesValue = add(Mutant{Name: "waiter-loses-value", Clause: "4.7", // a grant after a wait has no value
		Fails: []string{"S-4.7-waiter"}})
	bugTellsNewest = add(Mutant{Name: "tells-newest", Clause: "4.7", // of several holders the newest is told
		Fails: []string{"S-4.7-oldest"}})
	bugNeverWaits = add(Mutant{Name: "never-waits", Clause: "4.7", // every W is answered at once
		Fails: []string{"S-4.7-next-holder"}})
	bugOnlyGrantsWake = add(Mutant{Name: "only-grants-wake", Clause: "4.7", // watchers don't learn that the key is free
		Fails: []string{"S-4.7-lease-ends"}})
	bugWaitsForTheNext = add(Mutant{Name: "waits-for-the-next", Clause: "4.7", // the token in a W is ignored
		Fails: []string{"S-4.7-changed-already"}})
	bugWatchesForEver = add(Mutant{Name: "watches-for-ever", Clause: "4.7", // the wait of a W has no limit
		Fails: []string{"S-4.7-wait-is-over"}})
	bugWhoHeldBack = add(Mutant{Name: "who-held-back", Clause: "4.7", // an answer waits behind an earlier W
		Fails: []string{"S-4.7-not-held-back"}})
	bugWhoWithoutSecret = add(Mutant{Name: "who-without-secret", Clause: "4.7", On: asksSecret, // W needs no secret
		Fails: []string{"S-4.7-secret"}})
	bugTakesValues = add(Mutant{Name: "takes-values", Clause: "4.7", On: coreOnly, // a value that is not known of is ignored
		Fails: []string{"S-4.7-no-values"}})
	bugRecordOldLease = add(Mutant{Name: "record-old-lease", Clause: "4.8", // a record ends with the lease of its grant
		Fails: []string{"S-4.8-record"}})
	bugKeepsRecords = add(Mutant{Name: "keeps-records", Clause: "4.8", // a keep changes the lease of a record
		Fails: []string{"S-4.8-late-keep"}})
	bugCancelsRecords = add(Mutant{Name: "cancels-records", Clause: "4.8", // a cancel ends a record
		Fails: []string{"S-4.8-late-cancel"}})
	bugFinishesOnce = add(Mutant{Name: "finishes-once", Clause: "4.8", // a second F is refused
		Fails: []string{"S-4.8-again"}})
	bugFinishesAny = add(Mutant{Name: "finishes-any", Clause: "4.8", // the token in an F is ignored
		Fails: []string{"S-4.8-lost"}})
)

// watcher is a W that waits.
type watcher struct {
	k     *key
	req   *request
	token uint64
}

// oldest returns the holder that W tells, which has the token 0 if the key is free.
func (s *Server) oldest(k *key) *grant {
	byToken := func(a, b *grant) int { return cmp.Compare(a.token, b.token) }
	switch {
	case k.held == nil && s.bug == bugFreeHasHolder:
		return &grant{token: 1}
	case k.held == nil:
		return &grant{}
	case s.bug == bugTellsNewest:
		return slices.MaxFunc(k.holders(), byToken)
	}
	return slices.MinFunc(k.holders(), byToken)
}

// who is SPEC.md 4.7.
func (s *Server) who(k *key, req *request, token uint64, wait time.Duration) {
	if s.bug == bugWaitsForTheNext {
		token = s.oldest(k).token
	}
	w := &watcher{k, req, token}
	s.watchers = append(s.watchers, w)
	switch {
	case wait < 0 || s.bug == bugNeverWaits:
		s.tell(w)
	case wait > 0 && s.bug != bugWatchesForEver:
		s.after(wait, func() { s.tell(w) })
	}
}

// tellChanges answers the watchers of keys that have another holder.
func (s *Server) tellChanges() {
	for _, w := range slices.Clone(s.watchers) {
		if now := s.oldest(w.k).token; now != w.token && (now != 0 || s.bug != bugOnlyGrantsWake) {
			s.tell(w)
		}
	}
}

// tell answers a watcher that still waits, after the older ones of its key and connection.
func (s *Server) tell(last *watcher) {
	k, g := last.k, s.oldest(last.k)
	line := protocol.AppendError(nil, protocol.OpWho, []byte(k.name), protocol.CodeNotHeld, "")
	if g.token != 0 {
		line = protocol.AppendHolder(nil, []byte(k.name), g.token, time.Until(g.end), max(1, len(k.holders())), []byte(g.value))
	}
	for _, w := range slices.Clone(s.watchers[:slices.Index(s.watchers, last)+1]) {
		if w == last || w.k == k && w.req.c == last.req.c && s.bug != bugWhoHeldBack {
			s.watchers = slices.DeleteFunc(s.watchers, func(v *watcher) bool { return v == w })
			w.req.end(slices.Clone(line))
		}
	}
}

// finish is SPEC.md 4.8.
func (s *Server) finish(k *key, req *request, token uint64, lease time.Duration) {
	held := s.living(k, token) || s.bug == bugFinishesAny && k.held != nil
	if !held || s.bug == bugFinishesOnce && k.held.record {
		s.refusedTooLate(bugLateFinishCounts, k, token, lease)
		req.end(protocol.AppendError(nil, protocol.OpFinish, []byte(k.name), protocol.CodeNotHeld, ""))
		return
	}
	lease = min(cmp.Or(lease, s.Default), s.Longest+s.Longest/12)
	if k.held.value, k.held.record = req.value, true; s.bug != bugRecordOldLease {
		s.lease(k, k.held, lease)
	}
	req.end(protocol.AppendFinish(nil, []byte(k.name), token, lease, nil))
}
