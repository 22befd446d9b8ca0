package procedures

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/stile-lock/stile/client"
)

// A kind says when a client reads its secret and its certificates.
type kind string

const (
	rereadsFiles   kind = "rereads-files"    // as a client that the environment variables configure
	readsFilesOnce kind = "reads-files-once" // as a program that loads the files in its own code
)

// A pair is a holder, and a contender that waits for the holder's lock.
type pair struct {
	c         *cluster
	kind      kind
	holder    *client.Client
	contender *client.Client
	lock      *client.Lock
	granted   chan *client.Lock // to the contender
}

// startPair returns when every node has the holder's lock, so that no failover may lose the lock.
func startPair(c *cluster, k kind) *pair {
	c.t.Helper()
	p := &pair{c: c, kind: k, granted: make(chan *client.Lock, 1)}
	p.holder = p.dial()
	p.contender = p.dial()
	key := fmt.Sprintf("billing/%s/%s", k, rand.Text())
	var err error
	p.lock, err = p.holder.Acquire(c.t.Context(), key, client.Wait(patience), client.Lease(patience), client.Renewed())
	ok(c.t, err)
	go p.contend(c.t.Context())
	until(c.t, p.checkReplicated)
	return p
}

func (p *pair) dial() *client.Client {
	t := p.c.t
	t.Helper()
	credentials := p.readFiles
	if p.kind == readsFilesOnce {
		secret, settings, err := p.readFiles(t.Context())
		ok(t, err)
		credentials = func(context.Context) (string, *tls.Config, error) { return secret, settings, nil }
	}
	// On a busy machine, a handshake of TLS can take longer than the default allows, and each new attempt adds to the load.
	slowHandshakes := client.ConnectTimeout(patience / 4)
	dialed, err := client.Dial(t.Context(), p.c.clientAddrs, client.Credentials(credentials), client.Name(string(p.kind)), client.RetryFor(patience), slowHandshakes)
	ok(t, err)
	t.Cleanup(func() { _ = dialed.Close() }) // finish may have closed it
	return dialed
}

// readFiles turns on mTLS if the clients have been given the files for that.
func (p *pair) readFiles(context.Context) (string, *tls.Config, error) {
	secret, err := client.ReadSecretFile(p.c.clientsFile(p.c.clientFile))
	if err != nil {
		return "", nil, err
	}
	pool, err := client.ReadCAFile(p.c.clientsFile(caFile))
	if err != nil {
		return "", nil, err
	}
	certificate, err := client.ReadKeyPair(p.c.clientsFile(clientCert), p.c.clientsFile(clientKey))
	if errors.Is(err, fs.ErrNotExist) {
		return secret, &tls.Config{RootCAs: pool}, nil
	}
	return secret, &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{certificate}}, err
}

func (p *pair) contend(ctx context.Context) {
	for ctx.Err() == nil {
		lock, err := p.contender.Acquire(ctx, p.lock.Key())
		if err == nil {
			p.granted <- lock
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (p *pair) checkReplicated() error {
	for _, n := range p.c.list {
		if !n.Running() {
			continue
		}
		keys, err := p.c.get(n, "/keys")
		if err != nil {
			return err
		}
		if !strings.Contains(keys, p.lock.Key()) {
			return fmt.Errorf("machine %d lacks %s: %s", n.ID, p.lock.Key(), keys)
		}
	}
	return nil
}

// renew fails the test unless the holder still has the lock, and is alone with it. The lease limits the wait.
func (p *pair) renew() {
	t := p.c.t
	t.Helper()
	err := p.lock.Keep(t.Context(), 0)
	if err != nil {
		t.Fatalf("the holder has lost its lock: %v", err)
	}
	if len(p.granted) > 0 {
		t.Fatalf("the contender has got %s before its release", p.lock.Key())
	}
}

// finish ends both clients. The lock must pass to the contender, or the contender would have proved nothing.
func (p *pair) finish() {
	t := p.c.t
	t.Helper()
	p.renew()
	ok(t, p.lock.Release(t.Context()))
	select {
	case lock := <-p.granted:
		if lock.Token() <= p.lock.Token() {
			t.Fatalf("the contender has the token %d after the token %d", lock.Token(), p.lock.Token())
		}
	case <-time.After(patience):
		t.Fatalf("the contender does not get %s after its release: %v", p.lock.Key(), p.contender.Connected())
	}
	ok(t, p.holder.Close())
	ok(t, p.contender.Close())
}

// restartClients lets the clients of one kind finish their work, and starts them again.
func (c *cluster) restartClients(k kind) {
	c.t.Helper()
	for i, p := range c.pairs {
		if p.kind == k {
			p.finish()
			c.pairs[i] = startPair(c, k)
		}
	}
}
