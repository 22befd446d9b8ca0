package client

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/testee"
)

// randomPlaces is in how many places two nonces must differ. For 16 random hexadecimal digits, the chance of fewer is
// below one in a million. Process ids and times of day differ in fewer.
const randomPlaces = 8

// registerProcesses has the steps about the nonces of several processes (SPEC.md 9.8).
func (s *scenario) registerProcesses(sc *godog.ScenarioContext) {
	step(sc, `two processes each acquire and release (\w+) twice`, s.twoProcesses)
	step(sc, `no two A have the same nonce`, s.noNonceTwice)
	step(sc, `the nonces of the two processes differ like random ones`, s.noncesAreRandom)
}

// twoProcesses starts both testees and both clients together, so that a generator that is seeded by the clock repeats
// itself. Then they take turns.
func (s *scenario) twoProcesses(key string) error {
	both := []*scenario{s, {driver: driver{name: "second testee", w: s.w, program: s.program}, net: s.net}}
	errs := make([]error, len(both))
	var starting sync.WaitGroup
	for i, process := range both {
		starting.Go(func() { errs[i] = process.isGiven("server 1") })
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for turn := range 2 * len(both) {
		if err := both[turn%len(both)].takesTurn(key); err != nil {
			return err
		}
	}
	return nil
}

func (s *scenario) takesTurn(key string) error {
	acquire, err := s.send(testee.Request{Do: "acquire", Key: &key, WaitMS: new(int64), LeaseMS: testee.Milliseconds(30 * time.Second)})
	if err != nil {
		return err
	}
	if err := s.mustOK(acquire, "the acquire to be granted"); err != nil {
		return err
	}
	return s.does(testee.Request{Do: "release", Lock: acquire.Request.ID}, "the release to succeed")
}

// withNonce returns the acquires that have a nonce. A client may send none.
func (s *scenario) withNonce() []*entry {
	return s.net.Lines(func(e *entry) bool { return e.Op() == "A" && nonce(e) != "" })
}

func (s *scenario) noNonceTwice() error {
	first := map[string]*entry{}
	for _, e := range s.withNonce() {
		if other := first[nonce(e)]; other != nil {
			return s.w.Fail("a nonce of its own for each acquire", fmt.Sprintf("%q on %s, and %q on %s", other.Text, other.Conn.Name, e.Text, e.Conn.Name))
		}
		first[nonce(e)] = e
	}
	return nil
}

// noncesAreRandom compares the last turns of twoProcesses.
func (s *scenario) noncesAreRandom() error {
	acquires := s.withNonce()
	if len(acquires) < 2 {
		return nil
	}
	one := nonce(acquires[len(acquires)-2])
	other := nonce(acquires[len(acquires)-1])
	differ := 0
	for i := range min(len(one), len(other)) {
		if one[i] != other[i] {
			differ++
		}
	}
	return s.w.Expect(differ >= randomPlaces, "nonces with 16 random characters", fmt.Sprintf("%q and %q, which differ in only %d places", one, other, differ))
}
