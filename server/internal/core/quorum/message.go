package quorum

import (
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The first byte of a payload. Those of package cluster are below 0x10, or frames of the
// replication stream from 0x80 on.
const (
	payloadHeartbeat = 0x20
	payloadRaft      = 0x21 // messages of the engine, each after its length
	payloadKeep      = 0x22 // the handoff that follows is an operator's
	payloadSnapshot  = 0x23 // from version 4 on: the sender needs a snapshot that begins after this index
)

// heartbeat is the state of its sender. It is also the first message of a connection.
type heartbeat struct {
	ID          uint64 // identity of the member
	Empty       bool   // it was never part of a cluster
	Eligible    bool   // it could be active: it has the lock table, a working disk with room, and a majority
	Stalled     bool   // a write of its log hangs, or the log has lost its end
	Stopping    bool
	Role        contract.Role
	Term        uint64 // of the engine
	Leader      uint64 // identity of the member that it follows, 0: none
	Lost        uint64 // the last term in which it was the leader and stepped down
	Applied     uint64 // index of the last entry in its table
	Clock       uint64 // in the last committed entry, in whole seconds
	Epoch       uint64 // the highest that it knows: its number, and the node in the lowest four bits
	Volume      volume // of its log. It is sent above the bits of Epoch.
	Clients     [2]uint64
	Timeout     uint64 // its failure timeout in ns
	Incarnation uint64 // a random number of its process
	Peers       string // its list of peers
}

// epochBits is the width of heartbeat.Epoch.
const epochBits = 32 + 4

func (h *heartbeat) numbers(epochAndVolume *uint64) []*uint64 {
	return []*uint64{&h.ID, &h.Term, &h.Leader, &h.Lost, &h.Applied, &h.Clock, epochAndVolume, &h.Clients[0], &h.Clients[1], &h.Timeout, &h.Incarnation}
}

func (h *heartbeat) epoch() replication.Epoch {
	return replication.Epoch{N: uint32(h.Epoch >> 4), Node: uint8(h.Epoch & 15)}
}

func (h *heartbeat) append(buf []byte) []byte {
	flags := byte(h.Role) << 4
	for i, on := range []bool{h.Empty, h.Eligible, h.Stopping, h.Stalled} {
		if on {
			flags |= 1 << i
		}
	}
	buf = append(buf, payloadHeartbeat, flags)
	epochAndVolume := h.Volume.pack()<<epochBits | h.Epoch
	for _, v := range h.numbers(&epochAndVolume) {
		buf = binary.AppendUvarint(buf, *v)
	}
	return append(buf, h.Peers...)
}

var (
	errMessage = errors.New("its messages can't be read")
	errMode    = errors.New("only one of the two nodes runs with --replication quorum: set the same on all nodes")
)

func decodeHeartbeat(b []byte) (h heartbeat, err error) {
	if len(b) > 0 && b[0] < 0x10 {
		return h, errMode
	}
	if len(b) < 2 || b[0] != payloadHeartbeat || contract.Role(b[1]>>4) > contract.Active {
		return h, errMessage
	}
	h.Empty, h.Eligible, h.Stopping, h.Stalled = b[1]&1 != 0, b[1]&2 != 0, b[1]&4 != 0, b[1]&8 != 0
	h.Role = contract.Role(b[1] >> 4)
	b = b[2:]
	var epochAndVolume uint64
	for _, v := range h.numbers(&epochAndVolume) {
		n := 0
		if *v, n = binary.Uvarint(b); n <= 0 {
			return h, errMessage
		}
		b = b[n:]
	}
	h.Epoch = epochAndVolume % (1 << epochBits)
	h.Volume = unpackVolume(epochAndVolume >> epochBits)
	h.Peers = string(b)
	return h, nil
}

func appendRaft(buf []byte, msg *pb.Message) []byte {
	options := proto.MarshalOptions{}
	buf = binary.AppendUvarint(buf, uint64(options.Size(msg)))
	buf, err := options.MarshalAppend(buf, msg)
	if err != nil {
		panic(err) // it has no required fields and no text
	}
	return buf
}

// decodeRaft calls f with each message.
func decodeRaft(b []byte, f func(*pb.Message)) error {
	for b = b[1:]; len(b) > 0; {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return errMessage
		}
		msg := new(pb.Message)
		if err := proto.Unmarshal(b[n:n+int(size)], msg); err != nil {
			return errMessage
		}
		f(msg)
		b = b[n+int(size):]
	}
	return nil
}

// sizeOfNext is the length of the first message in b with its length.
func sizeOfNext(b []byte) int {
	size, n := binary.Uvarint(b)
	return n + int(size)
}
