//go:build unix

package main

import (
	"slices"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
)

func TestAdminAddressOnTheClientPort(t *testing.T) {
	t.Parallel()
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	mine, mineKey := ca.Issue("me", nil, nil)
	plain := startNode(t)
	secure := startNode(t, "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File)
	check := func(admin string, args ...string) {
		t.Helper()
		r := run(t, []string{"STILE_ADMIN_ADDRS=" + admin}, args...)
		r.want(t, 122, admin+": this is a client port, not an admin port", "take the admin port, 5626 by default")
	}
	for _, command := range [][]string{{"status"}, {"keys"}, {"history"}, {"accounts"}, {"old-secrets"}, {"handoff"}, {"break", "k", "--token=1", "--yes"}} {
		check(plain.addr, command...)
	}
	withCA := []string{"status", "--tls-ca", ca.File}
	check("https://"+plain.addr, withCA...)
	check(secure.addr, "status")
	check("https://"+secure.addr, withCA...)
	check("https://"+secure.addr, slices.Concat(withCA, []string{"--tls-cert", mine, "--tls-key", mineKey})...)
	run(t, nil, "status", "--admin", plain.admin+","+secure.addr).want(t, 1, "! "+secure.addr+": this is a client port")
}

func TestClientAddressOnTheAdminPort(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	r := run(t, nil, "lock", "k", "--addrs", n.admin, "--retry-for", "0s", "--", "true")
	r.want(t, 122, "the server speaks HTTP, like a node's admin port", "belongs in --admin or STILE_ADMIN_ADDRS")
}
