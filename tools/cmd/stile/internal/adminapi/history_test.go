package adminapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestMergeHistories(t *testing.T) {
	grant := func(at int64, key string, token uint64, client, ended string) EndedGrant {
		return EndedGrant{Time: time.Unix(at, 0), Key: key, Token: token, Client: client, Ended: ended}
	}
	answers := []Answer[History]{
		{Got: &History{Grants: []EndedGrant{grant(9, "b", 3, "", "released"), grant(5, "a", 2, "", "released")}}},
		{Err: errors.New("down")},
		{Got: &History{Grants: []EndedGrant{grant(7, "c", 2, "cid", "broken"), grant(6, "c", 2, "cid", "done"), grant(4, "a", 2, "ann", "broken")}}},
		{Got: &History{Grants: []EndedGrant{grant(5, "a", 2, "", "released"), grant(1, "a", 1, "", "expired")}}},
	}
	for limit, want := range map[int]string{
		5: "b 3  released, c 2 cid broken, c 2 cid done, a 2 ann broken, a 1  expired, false",
		2: "b 3  released, c 2 cid broken, true",
	} {
		h, got := MergeHistories(answers, limit), ""
		for _, g := range h.Grants {
			got += fmt.Sprintf("%s %d %s %s, ", g.Key, g.Token, g.Client, g.Ended)
		}
		if got += fmt.Sprint(h.More); got != want {
			t.Errorf("limit %d: %s, want %s", limit, got, want)
		}
	}
	if answers[0].Got.More = true; !MergeHistories(answers, 9).More {
		t.Error("a node has more, and the result does not say so")
	}
}

func TestHistoriesOfAnotherServer(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	c := &Client{Addrs: []string{s.URL}}
	answers := c.Histories(t.Context(), HistoryQuery{Limit: 1})
	if len(answers) != 1 || !strings.Contains(fmt.Sprint(answers[0].Err), "is this the admin port") {
		t.Errorf("got %+v, want a question about the port", answers)
	}
}

func TestMergeHistoriesOfTwoActiveNodes(t *testing.T) {
	for late, want := range map[string]string{"lost-in-merge": "released", "expired": "expired"} {
		first := Answer[History]{Got: &History{Grants: []EndedGrant{{Time: time.Unix(1, 0), Token: 1, Ended: want}}}}
		second := Answer[History]{Got: &History{Grants: []EndedGrant{{Time: time.Unix(5, 0), Token: 1, Ended: late, Uncertain: true}}}}
		for _, answers := range [][]Answer[History]{{first, second}, {second, first}} {
			got := MergeHistories(answers, 9).Grants
			if len(got) != 1 || got[0].Ended != want || got[0].Time.Unix() != 1 || !got[0].Uncertain {
				t.Errorf("%s and then %s give %+v", want, late, got)
			}
		}
	}
}
