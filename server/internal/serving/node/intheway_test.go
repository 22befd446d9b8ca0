package node

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAnswersSayWhoIsInTheWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		holder, waiter, script := talkTo(t, n), talkTo(t, n), talkTo(t, n)
		holder.want("H 1 backup@db1:417", "H 1")
		waiter.want("H 1 me", "H 1")
		holder.want("A k 0 30 =v", "A k 1")
		holder.say("A k 0 30")
		waiter.say("A k 10 30")
		time.Sleep(10 * time.Second)
		for _, pair := range [][2]string{
			{waiter.next(), "T k held=10 waiting=1 by=backup@db1:417"},
			{waiter.ask("W k"), "W k 1 20 1 =v held=10 waiting=1 by=backup@db1:417"},
			{script.ask("A k -1 30"), "T k"},
			{script.ask("W k"), "W k 1 20 1 =v"},
		} {
			if pair[0] != pair[1] {
				t.Errorf("received %q, want %q", pair[0], pair[1])
			}
		}
	})
}
