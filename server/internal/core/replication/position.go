package replication

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// Epoch is a number and the node that has taken it. Every token has the epoch of its node.
// Epochs are ordered by number, then by node. The zero value stands for none.
type Epoch struct {
	N    uint32
	Node uint8
}

// Compare is negative if e is below f, 0 if they are equal, else positive.
func (e Epoch) Compare(f Epoch) int {
	if c := cmp.Compare(e.N, f.N); c != 0 {
		return c
	}
	return cmp.Compare(e.Node, f.Node)
}

// Less reports whether e is below f.
func (e Epoch) Less(f Epoch) bool { return e.Compare(f) < 0 }

// String is the number, a dot and the node, for logs.
func (e Epoch) String() string { return fmt.Sprintf("%d.%d", e.N, e.Node) }

// Position says which changes a table has: those up to a record of a term. A term is the time
// of one active node, and is named by the epoch that it began with. The zero value is the
// position of a table that is empty or not a copy of any term's.
type Position struct {
	Term Epoch
	Pos  uint64 // of the last record, or where the term begins
}

// Compare orders positions by term, then by record.
func (p Position) Compare(q Position) int {
	if c := p.Term.Compare(q.Term); c != 0 {
		return c
	}
	return cmp.Compare(p.Pos, q.Pos)
}

// String is the term and the position, for logs.
func (p Position) String() string { return fmt.Sprintf("%v/%d", p.Term, p.Pos) }

const (
	// A fencing token has 31 bits for the epoch, and 4 for the node.
	maxEpoch = 1<<31 - 1
	maxNode  = 1<<4 - 1

	epochLen    = 5
	positionLen = epochLen + 8
)

var (
	errEpoch    = errors.New("malformed epoch: the number or the node is out of range")
	errPosition = errors.New("malformed position: a record without a term")
)

// AppendEpoch appends the epoch in 5 bytes.
func AppendEpoch(buf []byte, e Epoch) []byte {
	return append(binary.BigEndian.AppendUint32(buf, e.N), e.Node)
}

// DecodeEpoch reads what AppendEpoch appended, and returns what follows it.
func DecodeEpoch(b []byte) (e Epoch, rest []byte, err error) {
	if len(b) < epochLen {
		return Epoch{}, nil, errTruncated
	}
	e = Epoch{N: binary.BigEndian.Uint32(b), Node: b[4]}
	if e.N > maxEpoch || e.Node > maxNode || e.N == 0 && e.Node != 0 {
		return Epoch{}, nil, errEpoch
	}
	return e, b[epochLen:], nil
}

// AppendPosition appends the position in 13 bytes.
func AppendPosition(buf []byte, p Position) []byte {
	return binary.BigEndian.AppendUint64(AppendEpoch(buf, p.Term), p.Pos)
}

// DecodePosition reads what AppendPosition appended, and returns what follows it.
func DecodePosition(b []byte) (p Position, rest []byte, err error) {
	if p.Term, b, err = DecodeEpoch(b); err != nil {
		return Position{}, nil, err
	}
	if len(b) < 8 {
		return Position{}, nil, errTruncated
	}
	p.Pos = binary.BigEndian.Uint64(b)
	if p.Term == (Epoch{}) && p.Pos != 0 {
		return Position{}, nil, errPosition
	}
	return p, b[8:], nil
}
