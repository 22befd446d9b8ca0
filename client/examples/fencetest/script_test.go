package fencetest

import (
	"errors"
	"reflect"
	"testing"

	"github.com/stile-lock/stile/client/fence"
	"github.com/stile-lock/stile/client/fence/fenceredis"
)

// Callers that load the script pass its second argument, or leave it out.
func TestRedisScriptArguments(t *testing.T) {
	rdb, _ := openRedis(t)
	for _, step := range []struct {
		args, answer []any
		seen, doc    string
	}{
		{[]any{7, 3, "SET", "doc", "a", 2, "GET", "doc"}, []any{int64(1), "OK", "a"}, "7", "a"},
		{[]any{6, 3, "SET", "doc", "b"}, []any{int64(0), "7"}, "7", "a"},
		{[]any{8}, []any{int64(1)}, "8", "a"},
		{[]any{9, "", 3, "SET", "doc", "c"}, []any{int64(1), "OK"}, "9", "c"},
		{[]any{10, "shared", 2, "GET", "doc"}, []any{int64(1), "c"}, "9", "c"},
		{[]any{11, ""}, []any{int64(1)}, "11", "c"},
	} {
		answer, err := rdb.Eval(t.Context(), fenceredis.Script, []string{"fence", "doc"}, step.args...).Result()
		seen, doc := rdb.Get(t.Context(), "fence").Val(), rdb.Get(t.Context(), "doc").Val()
		if err != nil || !reflect.DeepEqual(answer, step.answer) || seen != step.seen || doc != step.doc {
			t.Errorf("%v: %v, %v; the token is %s, the document %q", step.args, answer, err, seen, doc)
		}
	}
}

// keyed has only Key and Token.
type keyed uint64

func (keyed) Key() string     { return "k" }
func (k keyed) Token() uint64 { return uint64(k) }

func TestRedisTakesKeyed(t *testing.T) {
	_, g := openRedis(t)
	ok(t, g.Check(t.Context(), keyed(7)))
	if err := g.Check(t.Context(), keyed(6)); !errors.Is(err, fence.ErrStale) {
		t.Errorf("the token was not remembered: %v", err)
	}
}
