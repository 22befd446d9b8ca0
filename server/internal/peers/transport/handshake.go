package transport

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

const (
	maxLine   = 256
	nonceSize = 16
	proofSize = sha256.Size

	dialerLabel   = "stile peer dialer\n"
	acceptorLabel = "stile peer acceptor\n"

	// alertRecord is the first byte with which TLS answers bytes that are not TLS.
	alertRecord = 21
)

// Verdict is the reason why a node with the secret is rejected.
type Verdict uint8

const (
	accepted         Verdict = iota
	WrongNode                // the dialer wanted another node
	SameNode                 // the dialer has the acceptor's id
	DuplicateNode            // an older process with the dialer's id runs; see Mesh.Ban
	WrongCertificate         // the dialer's certificate doesn't match the claimed node
	wrongVersion             // one of the two can't speak the other's cluster version
)

// errUnproved is the error when the certificate or the secret of one side is wrong.
var errUnproved = errors.New("handshake failed")

var errSecretRefused = fmt.Errorf("%w: the peer closed the connection: it has another cluster secret (see its log), or it is stopping", errUnproved)

// incompatible is the error of a dial that was answered, but not by a node that this one
// can work with.
type incompatible struct{ error }

func (e incompatible) Unwrap() error { return e.error }

// asIncompatible makes err one, unless the network or the end of the peer's process can be
// the cause: the connection ended, or there was no answer in time.
func asIncompatible(err error) error {
	var errno syscall.Errno
	if err == nil || errors.As(err, &errno) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return incompatible{err}
}

// RejectedError is the reason of a peer that has rejected this node. The peer has the same
// secret.
type RejectedError struct {
	Verdict Verdict
	Reason  string
}

func (e *RejectedError) Error() string { return fmt.Sprintf("rejected by the peer: %q", e.Reason) }

// Is lets a rejection because of the cluster version match ErrVersion.
func (e *RejectedError) Is(target error) bool {
	return target == ErrVersion && e.Verdict == wrongVersion
}

// dialer is the node that has dialed, by its own word.
type dialer struct {
	id          uint8
	to          uint8 // the node that it wants
	incarnation uint64
	dial        uint64
	greeting
}

// greeting is what a node says of itself in the handshake.
type greeting struct {
	introduction
	hello  []byte
	secret []byte // that it has proved to have
}

func newNonce() (nonce [nonceSize]byte) {
	rand.Read(nonce[:]) // never fails
	return nonce
}

// proof authenticates the transcript: all that was sent so far.
func proof(secret []byte, label string, transcript []byte) []byte {
	h := secrets.NewMAC(secret)
	io.WriteString(h, label)
	h.Write(transcript)
	return h.Sum(nil)
}

// appendText appends a hello or a reason.
func appendText(b, text []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(text)))
	return append(b, text...)
}

// readText reads a hello or a reason, and appends its bytes to the transcript.
func readText(r io.Reader, transcript []byte) (_, text []byte, err error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return transcript, nil, err
	}
	n := binary.LittleEndian.Uint16(head[:])
	if n > MaxHello {
		return transcript, nil, fmt.Errorf("a hello of %d bytes, the limit is %d", n, MaxHello)
	}
	text = make([]byte, n)
	_, err = io.ReadFull(r, text)
	return append(append(transcript, head[:]...), text...), text, err
}

// dialHandshake is the dialer's side of the handshake. It returns the peer's greeting.
func (m *Mesh) dialHandshake(nc net.Conn, o *out, secret []byte) (theirs greeting, refused bool, err error) {
	nonce := newNonce()
	transcript := fmt.Appendf(nil, "N %d %d %d %x %x %x\n", lineVersion, m.cfg.Self, o.peer, m.cfg.Incarnation, handshakeVersion<<offerShift|o.gen, nonce)
	var challenge [1 + nonceSize]byte
	_, err = nc.Write(transcript)
	if err == nil {
		_, err = io.ReadFull(nc, challenge[:1])
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return theirs, false, m.noAnswer(o.peer)
	case wasClosed(err) && m.cfg.TLS != nil:
		// The TLS handshake has succeeded, so a process runs there.
		return theirs, false, incompatible{fmt.Errorf("connected over TLS, but %w: %w", errNoAnswer, err)}
	case wasClosed(err):
		return theirs, true, fmt.Errorf("connected, but %w: %w", errNoAnswer, err)
	case refusedByAlert(err):
		return theirs, false, incompatible{fmt.Errorf("%w: the peer refuses this node's certificate: %w; %s", errUnproved, err, fixOwnCertificate(err))}
	case err != nil:
		return theirs, false, asIncompatible(fmt.Errorf("connected, but the handshake failed: %w", err))
	}
	theirs, err = m.proveSecret(nc, o.peer, secret, transcript, challenge)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("%w; %s", m.noAnswer(o.peer), orLargePackets)
	}
	return theirs, false, err
}

// orLargePackets is another reason why the peer stops to answer within a handshake.
const orLargePackets = "or large packets are lost on the way: check the MTU of the network between the nodes"

// noAnswer is the error of a dial that only the peer's kernel has answered. The process may
// be stopped. Or it speaks no TLS, and waits for the end of a line in the TLS handshake.
func (m *Mesh) noAnswer(peer uint8) error {
	const hangs = "its process hangs or is stopped, or its machine is overloaded"
	switch before := m.linked[peer].Load(); {
	case m.cfg.TLS == nil:
		return errors.New("connected, but the peer does not answer: " + hangs)
	case before:
		return errors.New("connected, but the peer does not answer: " + hangs + "; or it was restarted without --tls-cert")
	}
	return errors.New("connected, but the peer does not answer in TLS: does it have --tls-cert? If so, " + hangs)
}

// proveSecret is the rest of the handshake, once the acceptor has sent its first byte.
func (m *Mesh) proveSecret(nc net.Conn, peer uint8, secret, transcript []byte, challenge [1 + nonceSize]byte) (theirs greeting, err error) {
	own, agreed := m.introduction(), challenge[0]
	switch {
	case agreed >= ' ':
		return theirs, incompatible{errors.New("the address does not answer as a node of a cluster: check the address, that the node there has --peers, and that all nodes have --tls-cert or none has")}
	case agreed == alertRecord:
		return theirs, incompatible{errors.New("the peer uses TLS and this node does not: give all nodes --tls-cert, or none")}
	case agreed == lineVersion: // the answer of a peer that knows no introductions
		return theirs, incompatible{errOldRelease}
	case agreed != handshakeVersion:
		return theirs, incompatible{fmt.Errorf("the peer uses version %d of the handshake between nodes, this node %d at most: upgrade this node", agreed, handshakeVersion)}
	}
	if _, err := io.ReadFull(nc, challenge[1:]); err != nil {
		return theirs, err
	}

	hello, err := m.hello()
	if err != nil {
		return theirs, incompatible{err}
	}
	transcript = append(transcript, challenge[:]...)
	start := len(transcript)
	transcript = appendText(transcript, own.encode())
	transcript = appendText(transcript, hello)
	transcript = append(transcript, proof(secret, dialerLabel, transcript)...)
	var verdict [1]byte
	if _, err = nc.Write(transcript[start:]); err == nil {
		_, err = io.ReadFull(nc, verdict[:])
	}
	if wasClosed(err) {
		return theirs, incompatible{errSecretRefused}
	} else if err != nil {
		return theirs, asIncompatible(err)
	}
	transcript = append(transcript, verdict[:]...)
	theirs, err = readGreeting(nc, [][]byte{secret}, acceptorLabel, &transcript)
	if err != nil {
		return greeting{}, asIncompatible(err)
	}
	if v := Verdict(verdict[0]); v != accepted {
		return greeting{}, incompatible{&RejectedError{Verdict: v, Reason: string(theirs.hello)}}
	}
	if err := tooOld(m.cfg.Self, own, peer, theirs.introduction); err != nil {
		return greeting{}, incompatible{err}
	}
	return theirs, nil
}

// readGreeting reads an introduction, a hello or a reason, and their proof under one of the keys. It appends
// all that to the transcript.
func readGreeting(r io.Reader, keys [][]byte, label string, transcript *[]byte) (g greeting, err error) {
	var text []byte
	if *transcript, text, err = readText(r, *transcript); err != nil {
		return g, err
	}
	if *transcript, g.hello, err = readText(r, *transcript); err != nil {
		return g, err
	}
	var got [proofSize]byte
	if _, err := io.ReadFull(r, got[:]); err != nil {
		return g, err
	}
	i := slices.IndexFunc(keys, func(key []byte) bool { return hmac.Equal(got[:], proof(key, label, *transcript)) })
	if i < 0 {
		return g, errWrongProof
	}
	g.secret = keys[i]
	*transcript = append(*transcript, got[:]...)
	g.introduction, err = parseIntroduction(text)
	return g, err
}

// wasClosed reports whether the peer has ended the connection.
func wasClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, errConnReset) || errors.Is(err, errBrokenPipe)
}

// acceptHandshake is the acceptor's side of the handshake. The dialer gets only a version
// and a nonce until it has proved that it has the secret.
func (m *Mesh) acceptHandshake(c *in) error {
	transcript, err := readLine(c.r)
	if err != nil {
		return err
	}
	from, theirs, err := parseLine(transcript)
	if err != nil {
		return err
	}
	nonce := newNonce()
	// Any dialer gets an answer. Without one, it would take this node for dead and become active beside it.
	transcript = append(transcript, handshakeVersion)
	transcript = append(transcript, nonce[:]...)
	if _, err := c.nc.Write(transcript[len(transcript)-1-nonceSize:]); err != nil {
		return err
	}
	if theirs != lineVersion {
		return fmt.Errorf("the dialer uses version %d of the protocol between nodes, this node %d", theirs, lineVersion)
	}

	from.greeting, err = readGreeting(c.r, m.secretsFor(from.id), dialerLabel, &transcript)
	if errors.Is(err, errWrongProof) {
		m.wrongSecret.Log(m.cfg.Log, slog.LevelWarn, "peer rejected", slog.String("error", "it does not have this node's cluster secret: set the same --cluster-secret-file on all nodes"),
			slog.String("remote", Remote(c.nc)), slog.Int("peer", int(from.id)))
	}
	if err != nil {
		return err
	}

	verdict, text := m.check(from, c.nc)
	if verdict == accepted {
		if text, err = m.hello(); err != nil {
			m.rejected.Log(m.cfg.Log, slog.LevelWarn, "peer rejected", slog.Any("error", err), slog.Int("peer", int(from.id)))
			return err
		}
	}
	start := len(transcript)
	transcript = append(transcript, byte(verdict))
	transcript = appendText(transcript, m.introduction().encode())
	transcript = appendText(transcript, text)
	transcript = append(transcript, proof(from.secret, acceptorLabel, transcript)...)
	if _, err := c.nc.Write(transcript[start:]); err != nil {
		return err
	}
	if verdict != accepted {
		m.rejected.Log(m.cfg.Log, slog.LevelWarn, "peer rejected", slog.String("error", string(text)),
			slog.String("remote", Remote(c.nc)), slog.Int("peer", int(from.id)))
		return errors.New(string(text))
	}
	c.from, c.basis = from, basis{secret: from.secret}
	return nil
}

// check decides whether a node with the secret is accepted, and returns the reason if it
// is not. Both nodes log that reason.
func (m *Mesh) check(from dialer, nc net.Conn) (Verdict, []byte) {
	switch {
	case from.to != m.cfg.Self:
		return WrongNode, fmt.Appendf(nil, "node %d was dialed as node %d: the lists of peers differ, or a host name has a wrong address; the list of node %[1]d is %[3]s", m.cfg.Self, from.to, m.cfg.List)
	case from.id == m.cfg.Self:
		return SameNode, fmt.Appendf(nil, "both nodes have the id %d: the lists of peers differ, or a host name has a wrong address; the list of the node that was dialed is %s", m.cfg.Self, m.cfg.List)
	}
	if _, banned := m.banned.Load(from.incarnation); banned {
		return DuplicateNode, fmt.Appendf(nil, "another process runs as node %d", from.id)
	}
	if err := m.checkCertificate(from, nc); err != nil {
		return WrongCertificate, fmt.Appendf(nil, "%v", err)
	}
	if err := tooOld(from.id, from.introduction, m.cfg.Self, m.introduction()); err != nil {
		return wrongVersion, fmt.Appendf(nil, "%v", err)
	}
	return accepted, nil
}

// readLine reads the first line, with its end.
func readLine(r io.ByteReader) ([]byte, error) {
	line := make([]byte, 0, maxLine)
	for len(line) < maxLine {
		b, err := r.ReadByte()
		if err != nil {
			return nil, err
		}
		if line = append(line, b); b == '\n' {
			return line, nil
		}
	}
	return nil, errors.New("the first line is too long")
}

// IsFirstLine reports whether a line, without its end, is the first one that a node sends,
// and not a client's request.
func IsFirstLine(line []byte) bool {
	_, _, err := parseLine(line)
	return err == nil
}

// parseLine parses the first line. If it is of another version, it returns only that.
func parseLine(line []byte) (from dialer, theirs uint64, err error) {
	bad := errors.New("the first line is not a node's")
	f := strings.Split(string(bytes.TrimSuffix(line, []byte("\n"))), " ")
	if len(f) < 7 || f[0] != "N" {
		return from, 0, bad
	}
	if theirs, err = strconv.ParseUint(f[1], 10, 8); err != nil || theirs == 0 {
		return from, 0, bad
	}
	if theirs != lineVersion {
		return from, theirs, nil
	}
	if len(f) != 7 {
		return from, 0, bad
	}
	id, err1 := strconv.ParseUint(f[2], 10, 8)
	to, err2 := strconv.ParseUint(f[3], 10, 8)
	incarnation, err3 := strconv.ParseUint(f[4], 16, 64)
	dial, err4 := strconv.ParseUint(f[5], 16, 64)
	nonce, err5 := hex.DecodeString(f[6])
	if errors.Join(err1, err2, err3, err4, err5) != nil || len(nonce) != nonceSize || max(id, to) >= fencing.MaxNodes {
		return from, 0, bad
	}
	return dialer{id: uint8(id), to: uint8(to), incarnation: incarnation, dial: dial}, theirs, nil
}
