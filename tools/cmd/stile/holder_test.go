//go:build linux

package main

import (
	"strings"
	"testing"
	"time"
)

func TestHolder(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	run(t, n.env(), "holder", "k", "--json").want(t, 123, `"held": false`)
	watch := begin(t, n.env(), "holder", "k", "--watch")
	told := func(want string) {
		within(t, 20*time.Second, "the watch prints "+want, func() bool { return strings.HasSuffix(watch.stdout(), want) })
	}
	told("0\n")
	token := strings.TrimSpace(run(t, n.env(), "acquire", "k", "--value", "a b\xff").stdout)
	told("0\n" + token + ` "a b\xff"` + "\n")
	run(t, n.env(), "holder", "k", "--json").want(t, 0, `"value_hex": "612062ff"`, `"token_text": "`+token)
	begin(t, n.env(), "lead", "k", "--value", "10.0.0.7:8080", "--", "sleep", "60")
	run(t, n.env(), "release", "k", "--token", token).want(t, 0)
	told(" 10.0.0.7:8080\n")
	run(t, n.env(), "lock", "other", "--value", strings.Repeat("v", 256), "true").want(t, 125, "at most 255")
}

func TestSeveralKeys(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	r := run(t, n.env(), "lock", "z", "--also", "a,b", "--also", "m", "--value", "v", "-c", `echo $STILE_TOKEN $STILE_TOKENS`)
	r.want(t, 0)
	if f := strings.Fields(r.stdout); len(f) != 4 || f[0] != f[1] || f[2] >= f[3] || f[3] >= f[1] {
		t.Errorf("want the tokens of z, z, a,b and m: %q", r.stdout)
	}
	run(t, n.env(), "acquire", "m").want(t, 0)
	run(t, n.env(), "lock", "a", "--also", "m", "--wait", "2s", "true").want(t, 121, `"m" was not acquired`)
	if held, waiting, _ := n.count(t); held != 1 || waiting != 0 {
		t.Errorf("%d held, %d waiting", held, waiting)
	}
}

func TestKeyOf(t *testing.T) {
	t.Parallel()
	run(t, nil, "key-of", "orders/Acme Ltd").want(t, 0, "orders/Acme%20Ltd\n")
	run(t, startNode(t).env(), "acquire", "orders/Acme Ltd").want(t, 125, "`stile key-of`")
}
