package protocol

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"testing"
)

type valueFields struct {
	Op, Key, Token, Nonce, Value string
	WaitMS                       *int64 `json:"wait_ms"`
	LeaseMS                      *int64 `json:"lease_ms"`
	Share                        uint16
	Holders                      int
}

type valueLine struct {
	Line, Shortest  string
	Request, Answer *valueFields
}

func (v valueLine) shortest() string {
	if v.Shortest != "" {
		return v.Shortest + "\n"
	}
	return v.Line + "\n"
}

func valueLines(t testing.TB) (lines struct{ Requests, Answers []valueLine }) {
	t.Helper()
	b, err := os.ReadFile("testdata/vectors/value-lines.json")
	if err == nil {
		err = json.Unmarshal(b, &lines)
	}
	if err != nil || len(lines.Requests) == 0 || len(lines.Answers) == 0 {
		t.Fatalf("no vectors: %v", err)
	}
	return lines
}

func seedValueLines(f *testing.F) {
	lines := valueLines(f)
	for _, v := range append(lines.Requests, lines.Answers...) {
		f.Add([]byte(v.Line))
	}
}

func TestValueRequests(t *testing.T) {
	for _, v := range valueLines(t).Requests {
		var r Request
		code := ParseRequest([]byte(v.Line), &r)
		f := v.Request
		if f == nil {
			if code != CodeBadRequest || r.Key == nil {
				t.Errorf("%q: %v, want bad-request with the key", v.Line, code)
			}
			continue
		}
		want := Request{
			Op: Op(f.Op[0]), Key: []byte(f.Key), Token: tokenOf(t, f.Token), Share: f.Share,
			Wait: max(NoQueue, millis(f.WaitMS)), Lease: millis(f.LeaseMS), Value: AppendEscaped(nil, f.Value),
		}
		if f.Nonce != "" {
			want.Nonce = []byte(f.Nonce)
		}
		if code != 0 || !reflect.DeepEqual(r, want) {
			t.Errorf("%q: %v\n got %+v\nwant %+v", v.Line, code, r, want)
		}
		if got := AppendRequest(nil, &want); string(got) != v.shortest() || len(got) > MaxLine {
			t.Errorf("appended %q, want %q", got, v.shortest())
		}
	}
}

func TestValueAnswers(t *testing.T) {
	for _, v := range valueLines(t).Answers {
		var a Answer
		err := ParseAnswer([]byte(v.Line), &a)
		f := v.Answer
		if f == nil {
			if err == nil {
				t.Errorf("%q is taken for %+v", v.Line, a)
			}
			continue
		}
		want := Answer{
			Op: Op(f.Op[0]), For: Op(f.Op[0]), Key: []byte(f.Key), Token: tokenOf(t, f.Token),
			Lease: millis(f.LeaseMS), Holders: f.Holders, Value: AppendEscaped(nil, f.Value),
		}
		if err != nil || !reflect.DeepEqual(a, want) {
			t.Errorf("%q: %v\n got %+v\nwant %+v", v.Line, err, a, want)
		}
		if got := AppendAnswer(nil, &want); string(got) != v.shortest() {
			t.Errorf("appended %q, want %q", got, v.shortest())
		}
	}
}

func TestEscapedValues(t *testing.T) {
	type vector struct {
		Hex  hexBytes
		Wire string
	}
	all := load[vector](t, "values.json")
	for c := range 256 {
		value := []byte{byte(c)}
		all = append(all, vector{value, "=" + string(AppendEscaped(nil, value))})
	}
	for _, v := range all {
		if got := "=" + string(AppendEscaped(nil, []byte(v.Hex))); got != v.Wire {
			t.Errorf("%q is written as %q, want %q", v.Hex, got, v.Wire)
		}
		var r Request
		code := ParseRequest([]byte("A door 0 0 "+v.Wire), &r)
		if got := AppendUnescaped(nil, r.Value); code != 0 || !bytes.Equal(got, v.Hex) {
			t.Errorf("%q is read as %q, %v; want %q", v.Wire, got, code, v.Hex)
		}
	}
}
