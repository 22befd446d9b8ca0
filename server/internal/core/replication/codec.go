package replication

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// RecordKind is the kind of a record.
type RecordKind uint8

const (
	// TableChange is a change of the lock table, or a row of it.
	TableChange RecordKind = iota + 1
	// EpochTaken: the active node has taken a further epoch.
	EpochTaken
)

// Record is an entry of the log, or a row of a snapshot.
type Record struct {
	Kind   RecordKind
	Change locktable.Change // TableChange
	Epoch  Epoch            // EpochTaken
}

// A record is its length in two bytes, its kind in one, and the fields of that kind. The kind is
// wireEpochTaken, or the locktable.ChangeKind of a change. A change with a value has wireWithValue
// in its kind, and one with an owner or a way to end has wireWithOwner.
const (
	lengthLen      = 2
	wireEpochTaken = 0x40
	wireWithValue  = 0x20
	wireWithOwner  = 0x10
)

// fields is a set of fields of a locktable.Change. They are encoded in this order.
type fields uint16

const (
	hasKey   fields = 1 << iota // its length in one byte, and its bytes
	hasNonce                    // likewise
	hasToken                    // 8 bytes
	hasPair                     // 16 bytes
	hasLease                    // this and the following are uvarints; durations are in nanoseconds
	hasPlace                    // Arrival, Wait and Asked
	hasAge
	hasShare
	hasExpired
	hasValue // like the key
	hasRecord
	hasOwner // like the key
	hasWaited
	hasHow
)

const (
	grantFields  = hasKey | hasNonce | hasToken | hasLease | hasAge | hasShare
	waiterFields = hasKey | hasNonce | hasPlace | hasAge | hasShare
)

// fieldsOf has the fields of each kind of change, and none for other numbers.
var fieldsOf = [256]fields{
	locktable.GrantMade:       grantFields,
	locktable.GrantKept:       hasKey | hasToken | hasLease,
	locktable.GrantEnded:      hasKey | hasToken | hasExpired,
	locktable.GrantUndone:     hasKey | hasToken,
	locktable.WaiterQueued:    waiterFields,
	locktable.WaiterLeft:      hasKey | hasNonce,
	locktable.RequestFinished: hasKey | hasNonce | hasExpired,
	locktable.FinishedEarlier: hasPair | hasAge | hasExpired,
	locktable.TokenSeen:       hasToken,
	locktable.LeasesExtended:  hasLease,
	locktable.GrantUntied:     hasKey | hasToken,

	wireWithValue | locktable.GrantMade:    grantFields | hasValue | hasRecord,
	wireWithValue | locktable.WaiterQueued: waiterFields | hasValue,

	wireWithOwner | locktable.GrantMade:       grantFields | hasOwner | hasWaited,
	wireWithOwner | locktable.WaiterQueued:    waiterFields | hasOwner,
	wireWithOwner | locktable.GrantEnded:      hasKey | hasToken | hasExpired | hasOwner | hasHow,
	wireWithOwner | locktable.GrantSoftBroken: hasKey | hasToken | hasOwner,

	wireWithOwner | wireWithValue | locktable.GrantMade:    grantFields | hasValue | hasRecord | hasOwner | hasWaited,
	wireWithOwner | wireWithValue | locktable.WaiterQueued: waiterFields | hasValue | hasOwner,
}

// MaxRecord is the length of the longest record, a waiter's with a value and an owner.
const MaxRecord = lengthLen + 1 + (1 + protocol.MaxKey) + (1 + protocol.MaxNonce) + 4*binary.MaxVarintLen64 + binary.MaxVarintLen16 +
	(1 + protocol.MaxValue) + (1 + locktable.MaxLabel)

var (
	errTruncated = errors.New("a record or frame is truncated")
	errTrailing  = errors.New("bytes follow the last field of a record")
	errKind      = errors.New("unknown kind of record")
	errVarint    = errors.New("a number is out of range, or not in its shortest form")
	errKey       = errors.New("malformed key")
	errValue     = errors.New("an empty value")
	errOwner     = errors.New("malformed owner")
	errNonce     = errors.New("malformed nonce")
	errToken     = errors.New("a token is out of range: 1 to 2^63-1")
)

// AppendRecord appends r. A negative duration counts as 0. AppendRecord panics if the kind is
// unknown or the key too long, as no other node could read the record.
func AppendRecord(buf []byte, r *Record) []byte {
	switch r.Kind {
	case TableChange:
		return appendChange(buf, &r.Change)
	case EpochTaken:
		return AppendEpoch(append(buf, 0, 1+epochLen, wireEpochTaken), r.Epoch)
	}
	panic("replication: a record of an unknown kind")
}

func appendChange(buf []byte, c *locktable.Change) []byte {
	kind := c.Kind
	if c.Value != "" {
		kind |= wireWithValue
	}
	if len(c.Owner) > 0 || c.How != locktable.Released {
		kind |= wireWithOwner
	}
	f, start := fieldsOf[kind], len(buf)
	if f == 0 || c.Kind&(wireWithValue|wireWithOwner) != 0 || len(c.Owner) > locktable.MaxLabel || len(c.Key) > protocol.MaxKey || len(c.Value) > protocol.MaxValue {
		panic("replication: a change of an unknown kind, or with a field that is too long")
	}
	buf = append(buf, 0, 0, byte(kind))
	if f&hasKey != 0 {
		buf = appendText(buf, c.Key)
	}
	if f&hasNonce != 0 {
		buf = appendText(buf, c.Nonce.Bytes())
	}
	if f&hasToken != 0 {
		buf = binary.BigEndian.AppendUint64(buf, c.Token)
	}
	if f&hasPair != 0 {
		buf = append(buf, c.Pair[:]...)
	}
	if f&hasLease != 0 {
		buf = appendDuration(buf, c.Lease)
	}
	if f&hasPlace != 0 {
		buf = binary.AppendUvarint(buf, c.Arrival)
		buf = appendDuration(buf, c.Wait)
		buf = appendDuration(buf, c.Asked)
	}
	if f&hasAge != 0 {
		buf = appendDuration(buf, c.Age)
	}
	if f&hasShare != 0 {
		buf = binary.AppendUvarint(buf, uint64(c.Share))
	}
	if f&hasExpired != 0 {
		buf = appendBool(buf, c.Expired)
	}
	if f&hasValue != 0 {
		buf = append(append(buf, byte(len(c.Value))), c.Value...)
	}
	if f&hasRecord != 0 {
		buf = appendBool(buf, c.Record)
	}
	if f&hasOwner != 0 {
		buf = appendText(buf, c.Owner)
	}
	if f&hasWaited != 0 {
		buf = appendDuration(buf, c.Waited)
	}
	if f&hasHow != 0 {
		buf = append(buf, byte(c.How))
	}
	binary.BigEndian.PutUint16(buf[start:], uint16(len(buf)-start-lengthLen))
	return buf
}

func appendText(buf, text []byte) []byte { return append(append(buf, byte(len(text))), text...) }

func appendDuration(buf []byte, d time.Duration) []byte {
	return binary.AppendUvarint(buf, uint64(max(d, 0)))
}

func appendBool(buf []byte, b bool) []byte {
	if b {
		return append(buf, 1)
	}
	return append(buf, 0)
}

// recordLen returns the length of the record at the beginning of b, 0 if b ends before the record.
func recordLen(b []byte) int {
	if len(b) >= lengthLen {
		if n := lengthLen + int(binary.BigEndian.Uint16(b)); n <= len(b) {
			return n
		}
	}
	return 0
}

// DecodeRecord decodes the record at the beginning of b into r, and returns the bytes after it.
// The key and the owner in r are a part of b. After an error r is empty.
//
// It is strict: bytes that AppendRecord can't have written are an error.
func DecodeRecord(b []byte, r *Record) (rest []byte, err error) {
	*r = Record{}
	n := recordLen(b)
	if n <= lengthLen {
		return nil, errTruncated
	}
	d := decoder{rest: b[lengthLen+1 : n]}
	if kind := b[lengthLen]; kind == wireEpochTaken {
		r.Kind = EpochTaken
		r.Epoch, d.rest, d.err = DecodeEpoch(d.rest)
		d.require(r.Epoch.N != 0, errEpoch)
	} else {
		r.Kind, r.Change.Kind = TableChange, locktable.ChangeKind(kind)
		d.change(&r.Change)
	}
	if !d.require(len(d.rest) == 0, errTrailing) {
		*r = Record{}
		return nil, d.err
	}
	return b[n:], nil
}

// decoder reads the fields of one record, and keeps the first error.
type decoder struct {
	rest []byte
	err  error
}

// require notes the error unless ok holds. It reports whether there was no error so far.
func (d *decoder) require(ok bool, err error) bool {
	if !ok && d.err == nil {
		d.err = err
	}
	return d.err == nil
}

// change reads the fields that the kind of c has.
func (d *decoder) change(c *locktable.Change) {
	f := fieldsOf[c.Kind]
	d.require(f != 0, errKind)
	c.Kind &^= wireWithValue | wireWithOwner
	if f&hasKey != 0 {
		c.Key = d.text()
		d.require(protocol.ValidKey(c.Key), errKey)
	}
	if f&hasNonce != 0 {
		// Of a request without a nonce only the grant is replicated.
		if nonce := d.text(); d.require(protocol.ValidNonce(nonce) || len(nonce) == 0 && c.Kind == locktable.GrantMade, errNonce) {
			c.Nonce = locktable.MakeNonce(nonce)
		}
	}
	if f&hasToken != 0 {
		c.Token = binary.BigEndian.Uint64(d.bytes(8))
		d.require(c.Token > 0 && c.Token <= math.MaxInt64, errToken)
	}
	if f&hasPair != 0 {
		copy(c.Pair[:], d.bytes(len(c.Pair)))
	}
	if f&hasLease != 0 {
		c.Lease = d.duration()
	}
	if f&hasPlace != 0 {
		c.Arrival, c.Wait, c.Asked = d.number(math.MaxUint64), d.duration(), d.duration()
	}
	if f&hasAge != 0 {
		c.Age = d.duration()
	}
	if f&hasShare != 0 {
		c.Share = uint16(d.number(protocol.AnyShare))
		d.require(c.Share != 1, errVarint) // a plain lock has 0
	}
	if f&hasExpired != 0 {
		c.Expired = d.number(1) == 1
	}
	if f&hasValue != 0 {
		c.Value = string(d.text())
		d.require(c.Value != "", errValue)
	}
	if f&hasRecord != 0 {
		c.Record = d.number(1) == 1
	}
	if f&hasOwner != 0 {
		if owner := d.text(); len(owner) > 0 {
			c.Owner = owner
		}
		d.require(len(c.Owner) <= locktable.MaxLabel && (len(c.Owner) > 0 || f&hasHow != 0), errOwner)
	}
	if f&hasWaited != 0 {
		c.Waited = d.duration()
	}
	if f&hasHow != 0 {
		c.How = locktable.EndKind(d.number(uint64(locktable.EndedByMerge)))
		d.require(c.How != locktable.Released, errVarint)
	}
}

// bytes returns the next n bytes, or n zeros if the record ends before.
func (d *decoder) bytes(n int) []byte {
	if n > len(d.rest) {
		d.require(false, errTruncated)
		return make([]byte, n)
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) text() []byte { return d.bytes(int(d.bytes(1)[0])) }

// number accepts only the shortest form, so that each value has one encoding.
func (d *decoder) number(most uint64) uint64 {
	v, n := binary.Uvarint(d.rest)
	if !d.require(n != 0, errTruncated) || !d.require(v <= most && (n == 1 || n > 1 && d.rest[n-1] != 0), errVarint) {
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) duration() time.Duration { return time.Duration(d.number(math.MaxInt64)) }
