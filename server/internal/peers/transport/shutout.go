package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// A connection rests on the secret of the latest handshake with its peer. When that secret has left this node's file, and
// the peer shows no other, this node shuts the peer out (edge-cases.md, "Shutting a node out").

const (
	// shutOutAfter is how long a connection outlives its secret. A file with one secret may take a minute to reach all
	// nodes, and the reload and the recheck follow.
	shutOutAfter = 2 * time.Minute

	// noticeLength takes the place of a frame's length in the notice, which has no further bytes.
	noticeLength = math.MaxUint32
)

var (
	errSecretRemoved = errors.New("its cluster secret was removed")
	errShutOut       = errors.New("it is not dialed, because the node that reports this is shut out")
)

// basis is the secret on which a connection rests. Mesh.mu guards it.
type basis struct {
	secret    []byte
	removedAt time.Time // zero while this node has the secret
}

// age returns for how long the secret has been removed. current is false from the removal on.
func (b *basis) age(now time.Time, inForce [][]byte) (age time.Duration, current bool) {
	if contains(inForce, b.secret) {
		b.removedAt = time.Time{}
		return 0, true
	}
	if b.removedAt.IsZero() {
		b.removedAt = now
	}
	return now.Sub(b.removedAt), false
}

func contains(all [][]byte, secret []byte) bool {
	return slices.ContainsFunc(all, func(other []byte) bool { return bytes.Equal(other, secret) })
}

// notice is what a node keeps of the notice that has shut it out.
type notice struct {
	from    uint8
	useless [][]byte // this node's secrets at that time
}

// allows reports whether a handshake with the peer may use the secret. A secret that the sender has refused works only with
// the sender, who may take it back. Otherwise two nodes that are shut out would link, and choose an active node.
func (n *notice) allows(peer uint8, secret []byte) bool {
	return n == nil || peer == n.from || !contains(n.useless, secret)
}

// secretsFor returns the secrets for a handshake with the peer.
func (m *Mesh) secretsFor(peer uint8) [][]byte {
	n := m.notice.Load()
	return slices.DeleteFunc(slices.Clone(m.cfg.Secret.Keys()), func(secret []byte) bool { return !n.allows(peer, secret) })
}

// ShutOutBy returns the peer that has shut this node out, if no handshake has succeeded since.
func (m *Mesh) ShutOutBy() (peer uint8, ok bool) {
	n := m.notice.Load()
	if n == nil {
		return 0, false
	}
	return n.from, true
}

// noteProof is called when a peer has answered a dial with a proof of the secret. That renews both connections with the peer.
func (m *Mesh) noteProof(o *out, secret []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o.basis = basis{secret: secret}
	if c := m.ins[o.peer]; c != nil {
		c.basis = basis{secret: secret}
	}
	if o.life.Err() == nil && m.notice.Load().allows(o.peer, secret) {
		m.notice.Store(nil)
	}
}

// watchSecrets looks for connections whose secret was removed, until the mesh is closed.
func (m *Mesh) watchSecrets() {
	tick := time.NewTicker(m.recheckAgain)
	defer tick.Stop()
	for {
		for _, e := range m.shutOutPeers(time.Now()) {
			m.emit(e)
		}
		select {
		case <-tick.C:
		case <-m.life.Done():
			return
		}
	}
}

// shutOutPeers takes the next step for each connection that has outlived its secret for too long.
func (m *Mesh) shutOutPeers(now time.Time) (events []Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inForce := m.cfg.Secret.Keys()
	sharing := 1 // this node
	var overdue []*out
	for id := range m.outs {
		o := m.up[id].Load()
		if o == nil {
			continue
		}
		age, current := o.basis.age(now, inForce)
		switch {
		case current && slices.Contains(m.cfg.Listed, id):
			sharing++
		case !current && age >= m.shutOutAfter:
			overdue = append(overdue, o)
		}
	}
	for _, o := range overdue {
		switch {
		case o.toldAt.IsZero():
			obstacle := m.obstacleToNotice(o, sharing)
			if obstacle == nil {
				o.tell(now)
			}
			events = append(events, Event{Kind: Outdated, Peer: o.peer, Gen: o.gen, Err: obstacle})
		case now.Sub(o.toldAt) >= m.cfg.HandshakeTimeout: // a peer that obeys has closed the connection by now
			o.cut(errSecretRemoved)
		}
	}
	// No notice can be sent to a peer that has only the connection which it has dialed, and that is no link.
	for id, c := range m.ins {
		age, current := c.basis.age(now, inForce)
		if !current && age >= m.shutOutAfter && m.up[id].Load() == nil {
			c.cut(errSecretRemoved)
		}
	}
	return events
}

// obstacleToNotice returns why the peer keeps its link, or nil. sharing is how many listed nodes have a secret of this node.
func (m *Mesh) obstacleToNotice(o *out, sharing int) error {
	switch {
	case sharing < m.cfg.Needed:
		// This node may be the one with the wrong file, and the others may be the cluster.
		return fmt.Errorf("%d connected nodes must have this node's secret, and the count is %d", m.cfg.Needed, sharing)
	case o.speaks < versions.ShutOut:
		// It may not know the notice, and would become active beside the others.
		return fmt.Errorf("that node does not speak cluster version %d", versions.ShutOut)
	}
	return nil
}

// tell sends the notice. It is called with Mesh.mu held.
func (o *out) tell(now time.Time) {
	o.toldAt = now
	o.mu.Lock()
	o.queue = binary.LittleEndian.AppendUint32(o.queue, noticeLength)
	o.mu.Unlock()
	o.wakeWriter()
}

// takeNotice obeys a peer's notice. It ends the links with all peers, so that none of them goes on following this node.
func (m *Mesh) takeNotice(from uint8) {
	m.mu.Lock()
	o := m.up[from].Load()
	// Two halves of a cluster can shut each other out at the same moment, and one of them must go on.
	prevails := o != nil && !o.toldAt.IsZero() && m.cfg.Self < from
	if !prevails {
		m.notice.Store(&notice{from: from, useless: m.cfg.Secret.Keys()})
	}
	m.mu.Unlock()
	if prevails {
		return
	}
	m.emit(Event{Kind: ShutOut, Peer: from}) // before the member hears of a lost link, and takes over
	for id := range uint8(len(m.kicked)) {
		m.Cut(id)
	}
}
