package main

import (
	"testing"
	"time"

	contract "github.com/stile-lock/stile/conformance/testee"
)

type nobody struct{}

func (nobody) Sent(string, string)         {}
func (nobody) Received(string, string)     {}
func (nobody) Note(string, string, ...any) {}

// A command that refers to what is not there is answered, and the next one works.
func TestUnknownReferences(t *testing.T) {
	s, err := contract.Open(t.Context(), contract.Func{Name: "stile-testee-go", Run: run}, nobody{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ask := func(r contract.Request) contract.Reply {
		t.Helper()
		c, err := s.Send(r)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-c.Done():
		case <-time.After(10 * time.Second):
			t.Fatalf("no reply to %+v", r)
		}
		got, _ := c.Reply()
		return got
	}
	for _, when := range []string{"before", "after"} {
		for _, do := range []string{"acquire", "release", "keep", "lock", "cancel", "leave"} {
			if do == "acquire" && when == "after" {
				continue
			}
			key := "door"
			r := contract.Request{Do: do, Key: &key, Lock: 99, Call: 99}
			if got := ask(r); got.Failed == "" {
				t.Errorf("%s %s the dial: %+v, want failed", do, when, got)
			}
		}
		if got := ask(contract.Request{Do: "dial", Addrs: []string{"127.0.0.1:1"}}); !got.OK {
			t.Fatalf("dial: %+v", got)
		}
	}
}
