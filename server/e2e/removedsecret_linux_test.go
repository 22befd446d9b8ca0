package e2e

import (
	"net/http"
	"strings"
	"testing"
)

// connectAs returns a connection that has said hello with the secret.
func connectAs(t *testing.T, addr, secret string) *client {
	t.Helper()
	c := (&node{process: &process{t: t}, addr: addr}).dial()
	c.send("H 1 me %s", secret)
	welcome := c.line()
	if !strings.HasPrefix(welcome, "H 1 ") {
		t.Fatalf("the hello is answered %q", welcome)
	}
	return c
}

// waitOverHTTP asks for a key in the background. The channel gets the status of the response, or 0 without one.
func waitOverHTTP(t *testing.T, addr, key, secret string) <-chan int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addr+"/v1/locks?key="+key+"&wait=20&lease=60", nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+secret)
	status := make(chan int, 1)
	go func() {
		defer close(status)
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			status <- response.StatusCode
			_ = response.Body.Close()
		}
	}()
	return status
}

// A removed secret ends on every way into a cluster, and the locks that were acquired with it stay.
func TestRemovedSecretClosesEveryKindOfConnection(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sync", "async", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			removeSecret(t, mode)
		})
	}
}

func removeSecret(t *testing.T, mode string) {
	const tie = "exit-0123456789abcdef"
	var forwards, webs [3]string
	files := map[string]string{"secret-file": "new\nold", "cluster-secret-file": "of-the-nodes"}
	c := startWithFiles(t, mode, files, func(i int) []string {
		forwards[i], webs[i] = fixedAddr(t), fixedAddr(t)
		return []string{"--listen-forward=" + forwards[i], "--http=" + webs[i]}
	})
	active := 0
	c.await("the node that stays active grants locks", func() bool {
		if mode == "quorum" { // in the other modes, a node that starts earlier hands its role to the first one
			active = (active + 1) % len(c.nodes)
		}
		probe := connectAs(t, c.addrs[active], "new")
		defer probe.reset()
		probe.send("A probe -1 0.001")
		return strings.HasPrefix(probe.line(), "A probe ")
	})
	standby := (active + 1) % len(c.nodes)

	var old []*client
	for _, addr := range []string{c.addrs[active], c.addrs[standby], forwards[active], forwards[standby]} {
		lifeline := connectAs(t, addr, "old")
		lifeline.send("X %s %s 0", lifeline.LocalAddr(), tie)
		lifeline.want("X %s direct", lifeline.LocalAddr())
		old = append(old, lifeline, connectAs(t, addr, "old"))
	}
	holder := old[1]
	holder.send("A door -1 60 %s-1", tie)
	token := holder.grant("door")
	overHTTP := []<-chan int{waitOverHTTP(t, webs[active], "door", "old"), waitOverHTTP(t, webs[standby], "door", "old")}
	current := connectAs(t, forwards[standby], "new")
	c.await("both requests wait", func() bool {
		current.send("W door")
		return strings.Contains(current.line(), "waiting=2")
	})

	c.reload(map[string]string{"secret-file": "new"}, 0, 1, 2)
	for _, conn := range old {
		conn.closed()
		must(t, conn.Close()) // an orderly close proves no exit once the node has closed its side
	}
	for _, response := range overHTTP {
		status := <-response
		if status != http.StatusUnauthorized {
			t.Errorf("a waiting request over HTTP gets the status %d", status)
		}
	}
	current.send("K door %d 60", token)
	current.want("K door %d 60", token)
	c.neverLogged("a holder has exited")
	c.nodes[active].waitFor("closing connections whose secret, CA or account was removed")
}
