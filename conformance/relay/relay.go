// Package relay passes TCP connections on to servers, as a proxy or a load balancer does, so that a test
// can close them or change what they carry. The faults of a whole cluster's network are in package rig.
package relay

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"sync"
)

// Config says where a relay's connections go, and how.
type Config struct {
	// Targets are the servers' addresses. They take turns, and one that refuses a connection is passed over.
	Targets []string
	// Carry moves the data of one connection. The relay closes both sides when it returns.
	// If Carry is nil, the data passes unchanged until either side ends.
	Carry func(client, server *net.TCPConn) error
	// Fail, unless it is nil, gets the errors of accepting, dialing and Carry until the relay is closed.
	Fail func(error)
}

// Relay listens on loopback.
type Relay struct {
	// Addr is the address for clients.
	Addr string

	config   Config
	listener net.Listener
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	open     sync.Map // the server's side of each connection, by the client's side
}

// Start starts a relay. The caller must close it.
func Start(config Config) (*Relay, error) {
	if len(config.Targets) == 0 {
		return nil, errors.New("the relay has no target")
	}
	if config.Carry == nil {
		config.Carry = carryUnchanged
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &Relay{Addr: listener.Addr().String(), config: config, listener: listener}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	go r.accept()
	return r, nil
}

// CloseConnections closes both sides of all connections in order, as the restart of a proxy does.
// It lists them first, so that it spares those which the clients open in their place.
func (r *Relay) CloseConnections() {
	present := maps.Collect(r.open.Range)
	for client, server := range present {
		_ = client.(net.Conn).Close()
		_ = server.(net.Conn).Close()
	}
}

// Close stops listening, and closes all connections.
func (r *Relay) Close() {
	r.cancel()
	_ = r.listener.Close()
	r.CloseConnections()
}

func (r *Relay) accept() {
	for turn := 0; ; turn++ {
		client, err := r.listener.Accept()
		if err != nil {
			r.report(err)
			return
		}
		go func() { r.report(r.serve(client.(*net.TCPConn), turn)) }()
	}
}

func (r *Relay) report(err error) {
	if err != nil && r.config.Fail != nil && r.ctx.Err() == nil {
		r.config.Fail(err)
	}
}

func (r *Relay) serve(client *net.TCPConn, turn int) error {
	defer func() { _ = client.Close() }()
	server, err := r.dial(turn)
	if err != nil {
		return err
	}
	defer func() { _ = server.Close() }()
	r.open.Store(client, server)
	defer r.open.Delete(client)
	if r.ctx.Err() != nil {
		return nil // Close may have missed this connection
	}
	return r.config.Carry(client, server)
}

func (r *Relay) dial(turn int) (*net.TCPConn, error) {
	var refusals error
	targets := r.config.Targets
	for i := range targets {
		server, err := new(net.Dialer).DialContext(r.ctx, "tcp", targets[(turn+i)%len(targets)])
		if err == nil {
			return server.(*net.TCPConn), nil
		}
		refusals = errors.Join(refusals, err)
	}
	return nil, refusals
}

func carryUnchanged(client, server *net.TCPConn) error {
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the other side learns of any end by the close
		_ = to.Close()
	}
	var requests sync.WaitGroup
	requests.Go(func() { pass(server, client) })
	pass(client, server)
	requests.Wait()
	return nil
}
