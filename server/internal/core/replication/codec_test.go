package replication

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func nonce(s string) locktable.Nonce { return locktable.MakeNonce([]byte(s)) }

// equalRecords compares nonces by their bytes.
var equalRecords = cmp.Comparer(func(a, b locktable.Nonce) bool { return a == b })

func change(c locktable.Change) Record { return Record{Kind: TableChange, Change: c} }

// wire has a record of each kind, and its bytes, which must be the same in every release.
var wire = []struct {
	name string
	rec  Record
	hex  string
}{
	{"grant", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("door"), Token: 0x102030405060708, Lease: 30 * time.Second, Nonce: nonce("n-1")}),
		"0019 01 04 646f6f72 03 6e2d31 0102030405060708 80d88ee16f 00 00"},
	{"grant without a nonce", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("k"), Token: 1}),
		"000f 01 01 6b 00 0000000000000001 00 00 00"},
	{"older grant of a share", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("k"), Token: 1, Lease: 1, Age: 10 * time.Hour, Nonce: nonce("n"), Share: 10000}),
		"0017 01 01 6b 01 6e 0000000000000001 01 8080d9b9de9708 904e"},
	{"grant with a value", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("k"), Token: 1, Value: "a b"}),
		"0014 21 01 6b 00 0000000000000001 00 00 00 03 612062 00"},
	{"record", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("k"), Token: 1, Value: "\x00", Record: true}),
		"0012 21 01 6b 00 0000000000000001 00 00 00 01 00 01"},
	{"longest with a value", change(locktable.Change{Kind: locktable.WaiterQueued, Key: bytes.Repeat([]byte("k"), 255), Nonce: nonce(strings.Repeat("n", 32)), Arrival: math.MaxUint64, Wait: math.MaxInt64, Asked: math.MaxInt64, Age: math.MaxInt64, Share: 10000, Value: strings.Repeat("v", 255)}),
		"0249 25 ff " + strings.Repeat("6b", 255) + " 20 " + strings.Repeat("6e", 32) + " ffffffffffffffffff01 " + strings.Repeat("ffffffffffffffff7f", 3) + " 904e ff " + strings.Repeat("76", 255)},
	{"grant with an owner", change(locktable.Change{Kind: locktable.GrantMade, Key: []byte("k"), Token: 1, Owner: []byte("a c"), Waited: 5}),
		"0014 11 01 6b 00 0000000000000001 00 00 00 03 612063 05"},
	{"waiter with a value and an owner", change(locktable.Change{Kind: locktable.WaiterQueued, Key: []byte("k"), Nonce: nonce("n"), Value: "v", Owner: []byte(" c")}),
		"000f 35 01 6b 01 6e 00 00 00 00 00 01 76 02 2063"},
	{"broken", change(locktable.Change{Kind: locktable.GrantEnded, Key: []byte("k"), Token: 2, How: locktable.Broken, Owner: []byte("b")}),
		"000f 13 01 6b 0000000000000002 00 01 62 03"},
	{"keep", change(locktable.Change{Kind: locktable.GrantKept, Key: []byte("k"), Token: math.MaxInt64, Lease: 1000}),
		"000d 02 01 6b 7fffffffffffffff e807"},
	{"release", change(locktable.Change{Kind: locktable.GrantEnded, Key: []byte("k"), Token: 2}),
		"000c 03 01 6b 0000000000000002 00"},
	{"expired lease", change(locktable.Change{Kind: locktable.GrantEnded, Key: []byte("k"), Token: 2, Expired: true}),
		"000c 03 01 6b 0000000000000002 01"},
	{"undo", change(locktable.Change{Kind: locktable.GrantUndone, Key: []byte("k"), Token: 2}),
		"000b 04 01 6b 0000000000000002"},
	{"waiter", change(locktable.Change{Kind: locktable.WaiterQueued, Key: []byte("k"), Nonce: nonce("n"), Arrival: 300, Wait: 128, Asked: 1, Age: 5, Share: 2}),
		"000c 05 01 6b 01 6e ac02 8001 01 05 02"},
	{"waiter without limit", change(locktable.Change{Kind: locktable.WaiterQueued, Key: []byte("k"), Nonce: nonce("n"), Wait: locktable.Forever}),
		"0012 05 01 6b 01 6e 00 ffffffffffffffff7f 00 00 00"},
	{"waiter left", change(locktable.Change{Kind: locktable.WaiterLeft, Key: []byte("k"), Nonce: nonce("n")}),
		"0005 06 01 6b 01 6e"},
	{"request finished", change(locktable.Change{Kind: locktable.RequestFinished, Key: []byte{0xFF}, Nonce: nonce("n"), Expired: true}),
		"0006 07 01 ff 01 6e 01"},
	{"finished earlier", change(locktable.Change{Kind: locktable.FinishedEarlier, Pair: [16]byte{1, 15: 2}, Age: time.Millisecond, Expired: true}),
		"0015 08 01000000000000000000000000000002 c0843d 01"},
	{"token seen", change(locktable.Change{Kind: locktable.TokenSeen, Token: 3}),
		"0009 09 0000000000000003"},
	{"leases extended", change(locktable.Change{Kind: locktable.LeasesExtended, Lease: time.Millisecond}),
		"0004 0a c0843d"},
	{"epoch", Record{Kind: EpochTaken, Epoch: Epoch{N: 0x01020304, Node: 15}},
		"0006 40 01020304 0f"},
	{"longest", change(locktable.Change{Kind: locktable.WaiterQueued, Key: bytes.Repeat([]byte("k"), 255), Nonce: nonce(strings.Repeat("n", 32)), Arrival: math.MaxUint64, Wait: math.MaxInt64, Asked: math.MaxInt64, Age: math.MaxInt64, Share: 10000}),
		"0149 05 ff " + strings.Repeat("6b", 255) + " 20 " + strings.Repeat("6e", 32) + " ffffffffffffffffff01 " + strings.Repeat("ffffffffffffffff7f", 3) + " 904e"},
}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// withLength returns the record with this kind and these fields.
func withLength(body []byte) []byte {
	return append([]byte{byte(len(body) >> 8), byte(len(body))}, body...)
}

func TestCodec(t *testing.T) {
	for _, tt := range wire {
		t.Run(tt.name, func(t *testing.T) {
			want := unhex(t, tt.hex)
			got := AppendRecord([]byte("before"), &tt.rec)
			if diff := cmp.Diff("before"+string(want), string(got)); diff != "" {
				t.Errorf("bytes (-want +got):\n%s\n%x", diff, got[len("before"):])
			}
			if len(want) > MaxRecord {
				t.Errorf("%d bytes: longer than MaxRecord", len(want))
			}
			var rec Record
			rest, err := DecodeRecord(append(want, "after"...), &rec)
			if err != nil || string(rest) != "after" {
				t.Fatalf("DecodeRecord leaves %q, %v", rest, err)
			}
			if diff := cmp.Diff(tt.rec, rec, equalRecords); diff != "" {
				t.Errorf("record (-want +got):\n%s", diff)
			}
			if got := recordLen(append(want, "after"...)); got != len(want) {
				t.Errorf("recordLen is %d, want %d", got, len(want))
			}
			for n := lengthLen; n < len(want); n++ {
				if _, err := DecodeRecord(withLength(want[lengthLen:n]), &rec); !errors.Is(err, errTruncated) {
					t.Errorf("a record that ends after %d bytes: %v", n, err)
				}
			}
			for n := range want {
				rec.Epoch.N = 1
				if rest, err := DecodeRecord(want[:n:n], &rec); !errors.Is(err, errTruncated) || rest != nil {
					t.Errorf("the first %d bytes: %q, %v", n, rest, err)
				}
				if diff := cmp.Diff(Record{}, rec, equalRecords); diff != "" {
					t.Errorf("the first %d bytes leave something (-want +got):\n%s", n, diff)
				}
				if got := recordLen(want[:n:n]); got != 0 {
					t.Errorf("recordLen of the first %d bytes is %d", n, got)
				}
			}
		})
	}
}

func TestDecodeRecordRefuses(t *testing.T) {
	long := strings.Repeat("6e", 33)
	for _, tt := range []struct {
		name, hex string
		want      error
	}{
		{"nothing", "", errTruncated},
		{"kind 0", "00", errKind},
		{"kind 12", "0c 01 6b 0000000000000001", errKind},
		{"kind 0x41", "41 0000", errKind},
		{"an empty key", "03 00 0000000000000001", errKey},
		{"a key with a space", "03 02 6b20 0000000000000001", errKey},
		{"a key longer than the rest", "03 ff 6b 0000000000000001", errTruncated},
		{"token 0", "03 01 6b 0000000000000000", errToken},
		{"token 2^63", "03 01 6b 8000000000000000", errToken},
		{"token 0 of a grant", "01 01 6b 00 0000000000000000 00 00 00", errToken},
		{"token 0 seen", "09 0000000000000000", errToken},
		{"a byte too many", "09 0000000000000001 00", errTrailing},
		{"a nonce of 33", "06 01 6b 21 " + long, errNonce},
		{"a nonce of 33 of a grant", "01 01 6b 21" + long + "0000000000000001 00 00 00", errNonce},
		{"a nonce with a space", "06 01 6b 02 6e20", errNonce},
		{"a nonce with a NUL", "01 01 6b 01 00 0000000000000001 00 00 00", errNonce},
		{"a waiter without a nonce", "05 01 6b 00 00 00 00 00 00", errNonce},
		{"waiter left without a nonce", "06 01 6b 00", errNonce},
		{"a lease too long", "02 01 6b 0000000000000001 80808080808080808001", errVarint},
		{"a lease above 2^64", "02 01 6b 0000000000000001 ffffffffffffffffff02", errVarint},
		{"a lease not in its shortest form", "02 01 6b 0000000000000001 8000", errVarint},
		{"a wait too long", "05 01 6b 01 6e 00 80808080808080808001 00 00 00", errVarint},
		{"a requested lease too long", "05 01 6b 01 6e 00 00 80808080808080808001 00 00", errVarint},
		{"an age too long", "05 01 6b 01 6e 00 00 00 80808080808080808001 00", errVarint},
		{"a share of 1", "01 01 6b 00 0000000000000001 00 00 01", errVarint},
		{"a share too great", "05 01 6b 01 6e 00 00 00 00 914e", errVarint},
		{"neither expired nor not", "03 01 6b 0000000000000001 02", errVarint},
		{"no epoch", "40 00000000 00", errEpoch},
		{"an epoch of 2^31", "40 80000000 00", errEpoch},
		{"node 16", "40 00000001 10", errEpoch},
	} {
		t.Run(tt.name, func(t *testing.T) {
			rec := Record{Epoch: Epoch{N: 1}}
			if rest, err := DecodeRecord(withLength(unhex(t, tt.hex)), &rec); !errors.Is(err, tt.want) || rest != nil {
				t.Errorf("DecodeRecord: %x, %v, want %v", rest, err, tt.want)
			}
			if diff := cmp.Diff(Record{}, rec, equalRecords); diff != "" {
				t.Errorf("it leaves something (-want +got):\n%s", diff)
			}
		})
	}
}

func TestNegativeDurationsCountAsZero(t *testing.T) {
	for _, kind := range []locktable.ChangeKind{locktable.GrantMade, locktable.GrantKept, locktable.WaiterQueued, locktable.FinishedEarlier} {
		rec := change(locktable.Change{Kind: kind, Key: []byte("k"), Token: 1, Nonce: nonce("n"), Lease: -1, Wait: -1, Asked: -1, Age: math.MinInt64})
		_, err := DecodeRecord(AppendRecord(nil, &rec), &rec)
		if c := rec.Change; err != nil || c.Lease|c.Wait|c.Asked|c.Age != 0 {
			t.Errorf("kind %d: %+v, %v", kind, c, err)
		}
	}
}

func TestAppendRecordPanics(t *testing.T) {
	for name, rec := range map[string]Record{
		"no kind":                {},
		"an unknown kind":        {Kind: EpochTaken + 1},
		"no kind of change":      {Kind: TableChange},
		"an unknown change":      change(locktable.Change{Kind: locktable.GrantSoftBroken + 1}),
		"a key that is too long": change(locktable.Change{Kind: locktable.GrantEnded, Key: make([]byte, 256), Token: 1}),
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: no panic", name)
				}
			}()
			AppendRecord(nil, &rec)
		}()
	}
}

func TestPositions(t *testing.T) {
	// These are in ascending order.
	positions := []Position{
		{},
		{Epoch{1, 0}, 0},
		{Epoch{1, 0}, math.MaxUint64},
		{Epoch{1, 15}, 3},
		{Epoch{2, 0}, 0},
		{Epoch{maxEpoch, 15}, 1},
	}
	for i, p := range positions {
		for j, q := range positions {
			if got := p.Compare(q); (got < 0) != (i < j) || (got > 0) != (i > j) {
				t.Errorf("%v compared to %v: %d", p, q, got)
			}
			if p.Term != q.Term && p.Term.Less(q.Term) != (i < j) {
				t.Errorf("%v is less than %v: %t", p.Term, q.Term, i >= j)
			}
		}
		b := AppendPosition(nil, p)
		got, rest, err := DecodePosition(append(b, "after"...))
		if got != p || string(rest) != "after" || err != nil {
			t.Errorf("%v comes back as %v, %q, %v", p, got, rest, err)
		}
		for n := range b {
			if got, rest, err := DecodePosition(b[:n]); got != (Position{}) || rest != nil || !errors.Is(err, errTruncated) {
				t.Errorf("%d bytes of %v: %v, %q, %v", n, p, got, rest, err)
			}
		}
	}
	for s, want := range map[string]error{
		"00000000 00 0000000000000001": errPosition,
		"00000000 01 0000000000000000": errEpoch,
		"00000001 10 0000000000000000": errEpoch,
		"80000000 00 0000000000000000": errEpoch,
	} {
		if got, rest, err := DecodePosition(unhex(t, s)); got != (Position{}) || rest != nil || err != want {
			t.Errorf("%s: %v, %q, %v, want %v", s, got, rest, err, want)
		}
	}
	if got := (Position{Epoch{7, 2}, 9}).String(); got != "7.2/9" {
		t.Errorf("a position in a log: %s", got)
	}
}

// FuzzDecodeRecord checks that a decoded record is encoded to the same bytes.
func FuzzDecodeRecord(f *testing.F) {
	for _, tt := range wire {
		f.Add(unhex(f, tt.hex))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		before := bytes.Clone(b)
		var rec Record
		rest, err := DecodeRecord(b, &rec)
		if !bytes.Equal(b, before) {
			t.Fatal("decoding changed the bytes")
		}
		if err != nil {
			if rest != nil || !cmp.Equal(rec, Record{}, equalRecords) {
				t.Fatalf("%v, and yet %+v and %q", err, rec, rest)
			}
			return
		}
		used := b[:len(b)-len(rest)]
		if again := AppendRecord(nil, &rec); !bytes.Equal(again, used) {
			t.Fatalf("%x is appended as %x", used, again)
		}
		if n := recordLen(b); n != len(used) || n > MaxRecord {
			t.Fatalf("recordLen is %d, want %d", n, len(used))
		}
		for n := range used {
			if recordLen(used[:n]) != 0 {
				t.Fatalf("recordLen takes the first %d bytes of %x for a record", n, used)
			}
		}
	})
}
