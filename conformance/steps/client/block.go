package client

import (
	"strings"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/testee"
)

// registerBlocks has the steps about blocks.
func (s *scenario) registerBlocks(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, `the client has fast release`, func() { s.dial.FastRelease = true })
	step(sc, who+` is in a block for "(.+)"(?: with a lease of ([\d.]+) s( that the client renews)?)?`, s.enters)
	step(sc, who+` asks to enter a block for (\w+), with a wait of ([\d.]+) s`, func(name, key, wait string) error {
		return s.begins(name, "block", testee.Request{Do: "enter", Key: &key, WaitMS: testee.Milliseconds(seconds(wait)), LeaseMS: testee.Milliseconds(30 * time.Second)})
	})
	step(sc, who+` asks to enter a block for (\w+), with a lease of ([\d.]+) s`, s.asksToEnter)
	step(sc, who+`'s work fails`, func(name string) error {
		return s.begins(name, "block", testee.Request{Do: "leave", Lock: s.caller(name).lock, Fail: true})
	})
	step(sc, who+` leaves the block`, func(name string) error {
		return s.begins(name, "block", testee.Request{Do: "leave", Lock: s.caller(name).lock})
	})
	step(sc, who+` leaves the block, and the program exits at once`, func(name string) error {
		return s.begins(name, "block", testee.Request{Do: "leave", Lock: s.caller(name).lock, Exit: true})
	})
	step(sc, who+` leaves the block, and tries the key again at once`, func(name string) error {
		return s.begins(name, "acquire", testee.Request{Do: "leave", Lock: s.caller(name).lock, Again: true})
	})
}

// asksToEnter begins a call that later steps know as the caller's acquire.
func (s *scenario) asksToEnter(name, key, lease string) error {
	return s.begins(name, "acquire", testee.Request{Do: "enter", Key: &key, WaitMS: new(int64), LeaseMS: testee.Milliseconds(seconds(lease))})
}

// enters makes the connection of the grant "that connection".
func (s *scenario) enters(name, list, lease, renews string) error {
	keys := strings.Fields(list)
	r := testee.Request{Do: "enter", Key: &keys[0], WaitMS: new(int64), LeaseMS: testee.Milliseconds(30 * time.Second), Renew: renews != ""}
	if len(keys) > 1 {
		r.Key, r.Keys = nil, keys
	}
	if lease != "" {
		r.LeaseMS = testee.Milliseconds(seconds(lease))
	}
	if err := s.begins(name, "enter", r); err != nil {
		return err
	}
	c := s.caller(name)
	c.key, c.lock = keys[0], c.calls["enter"].Request.ID
	if err := s.mustOK(c.calls["enter"], name+" to be in the block"); err != nil {
		return err
	}
	for _, e := range s.acquiresOf(c.key) {
		s.seen[e], s.cur = true, e
	}
	s.act()
	return nil
}
