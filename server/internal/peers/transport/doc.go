// Package transport connects the nodes of a cluster. It knows nothing of roles: its
// caller says when to dial and what to send, and decides what a lost connection means.
//
// Each node dials each other one, so a pair of nodes has two connections. On the one that
// it dialed ("out") a node sends messages, such as heartbeats, and receives data. On the
// one that the peer dialed ("in") it receives messages and sends data. So heartbeats
// never wait behind data.
//
//   - mesh.go: settings, events, and what both directions share
//   - out.go, in.go: a connection's life, by who dialed it
//   - hostnames.go: name lookups, and the last addresses of the peers
//   - handshake.go: the handshake below
//   - recheck.go: repeating the handshake after secrets or certificates have changed
//   - shutout.go: ending the connections whose secret was removed
//   - tls.go: the certificates of peers
//   - version.go: which versions two nodes speak
//   - frames.go: frames on a connection
//   - errno_*.go, sockopt_*.go: what differs between systems
//
// # The handshake
//
// It runs on the port for clients; its first line differs from theirs. Numbers in the
// binary parts are little-endian.
//
//	dialer:    N 1 <from> <to> <incarnation> <dial> <nonce>\n
//	acceptor:  version (1 byte), nonce (16)
//	dialer:    length (2), introduction, length (2), hello, proof (32)
//	acceptor:  verdict (1), length (2), introduction, length (2), hello or reason, proof (32)
//
// In the line the ids are decimal; the others are hexadecimal: incarnation, a random
// number of the process; dial, which grows with each connection of an incarnation; and the
// 16 bytes of the nonce. A proof is the HMAC-SHA256, under the cluster's secret, of a label
// and of every byte that was sent before it in either direction. The dialer proves first
// that it has the secret. One that can't learns only a version and a random number. One
// that can is told the reason if it is rejected. An acceptor with two secrets takes a proof under
// either, and answers under the same. A dialer with two secrets tries one on each connection.
//
// The proofs show who opened a connection. They don't protect it afterwards from an
// attacker who can change data on the way; TLS does.
//
// # Versions
//
// The highest of the 8 bytes of dial is the highest version of the handshake that the dialer
// speaks. The acceptor answers with its own, which is 2.
//
// An introduction is text: the highest cluster version that its sender
// allows, the cluster version as the sender knows it, and the sender's release, with spaces
// between them. The fourth field has "settings=" and [Config.Settings]. Further fields are
// ignored. A node that can't speak the other's cluster version is rejected.
//
// # TLS
//
// If the nodes have certificates, all of that runs over TLS. The dialer verifies that the
// acceptor's certificate is for the host that it dials. If clients must show certificates,
// the dialer's certificate must be for the host that the acceptor's list has for that node:
// clients have certificates of the same authority.
//
// # Frames
//
// A frame is its length (4 bytes) and that many bytes, [MaxFrame] at most. From cluster version 5 on,
// the dialer can also send the length 0xffffffff alone: the notice that the acceptor is shut out.
package transport
