package machine

import (
	"maps"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// A call that has waited for long logs who holds its key (SPEC.md 13.27).
const (
	LongWait     = 10 * time.Second
	maxQuestions = 10                     // within LongWait
	searchEvery  = 250 * time.Millisecond // at most, because a search visits all calls
)

// longWaits has one timer for all calls, so that a short call pays for none.
type longWaits struct {
	m       *Machine
	timer   timer
	askedAt map[string]Time // by key
}

func (w *longWaits) watch(a *acquire) {
	if !a.IsQuiet && !w.timer.isSet() {
		w.m.timers.set(&w.timer, w, w.m.now+LongWait)
	}
}

func (w *longWaits) onTimer() {
	m := w.m
	next := Never
	var keys []string
	for a := range m.acquires.all.all() {
		switch {
		case a.IsQuiet || a.isLongWait || a.query != nil:
		case m.now < a.began+LongWait:
			next = min(next, a.began+LongWait)
		default:
			a.isLongWait = true
			keys = append(keys, a.key)
		}
	}
	m.timers.set(&w.timer, w, max(next, m.now+searchEvery))
	if m.pool.pick(nil, nil, profileValue) == nil {
		return
	}
	maps.DeleteFunc(w.askedAt, func(_ string, at Time) bool { return m.now-at >= LongWait })
	for _, key := range slices.Backward(keys) {
		_, isRecent := w.askedAt[key]
		if !isRecent && len(w.askedAt) < maxQuestions {
			w.askedAt[key] = m.now
			w.ask(key)
		}
	}
}

// ask warns if a call still waits when the holder is named. A failure is ignored.
func (w *longWaits) ask(key string) {
	m := w.m
	call := new(Call)
	call.then = func() {
		state := m.keys.of[key]
		if call.IsNamed && state != nil && slices.ContainsFunc(slices.Collect(state.calls.all()), func(a *acquire) bool { return a.isLongWait }) {
			m.WarnOfWait(key, call.Holder)
		}
	}
	m.Who(call, key, 0, protocol.NoQueue, LongWait)
}

// WarnOfWait logs who is in the way of a call for key.
func (m *Machine) WarnOfWait(key string, h *Holder) {
	text := protocol.Holding{By: h.By, HeldFor: h.HeldFor, Waiting: h.Waiting}.String()
	switch {
	case m.keys.of[key].find(h.Token) != nil:
		text += "; the holder is this process"
	case h.By == m.settings.DefaultName: // another container may have the same host name and process id
		text += "; the holder has the name of this process"
	}
	m.warn("stile: still waiting", "key", key, "holder", text)
}
