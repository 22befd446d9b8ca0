package admin

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/system/jsonescape"
)

// key is a key in JSON: as text, or in hex if it is not valid UTF-8.
type key struct {
	Key string `json:"key,omitempty"`
	Hex string `json:"key_hex,omitempty"`
}

func keyOf(b []byte) key {
	if utf8.Valid(b) {
		return key{Key: string(b)}
	}
	return key{Hex: hex.EncodeToString(b)}
}

func (k key) bytes() []byte {
	b, _ := hex.DecodeString(k.Hex) // keyOf has made it
	return append(b, k.Key...)
}

// instant returns a time as the responses format it.
func instant(t time.Time) time.Time { return t.UTC().Truncate(time.Microsecond) }

// counts has the counters of docs/monitoring.md by name, since the start of the process.
type counts struct {
	Grants      map[string]uint64 `json:"grants"`
	GrantsEnded map[string]uint64 `json:"grants_ended"`
	Timeouts    map[string]uint64 `json:"timeouts"`
	Renewals    uint64            `json:"renewals"`
	Cancels     uint64            `json:"cancels"`
	Redirects   uint64            `json:"redirects"`
	Refusals    map[string]uint64 `json:"refusals"` // without codes that are 0
	Accepted    uint64            `json:"connections_accepted"`
	Rejected    uint64            `json:"connections_rejected"`
	Reset       uint64            `json:"connections_reset"`
}

func countsOf(n *node.Counts) counts {
	c := counts{
		Grants: map[string]uint64{}, GrantsEnded: map[string]uint64{}, Timeouts: map[string]uint64{}, Refusals: map[string]uint64{},
		Renewals: n.Renewals, Cancels: n.Cancels, Redirects: n.Redirects,
		Accepted: n.Accepted, Rejected: n.Rejected, Reset: n.Reset,
	}
	for kind, v := range n.Granted {
		c.Grants[locktable.GrantKind(kind).String()] = v
	}
	for how, v := range n.Ended {
		c.GrantsEnded[locktable.EndKind(how).String()] = v
	}
	for kind, v := range n.TimedOut {
		c.Timeouts[locktable.TimeoutKind(kind).String()] = v
	}
	for _, code := range protocol.Codes() {
		if v := n.Refused[code]; v > 0 {
			c.Refusals[code.String()] = v
		}
	}
	return c
}

// change is an event in the node's history.
type change struct {
	Time time.Time `json:"time"`
	Kind string    `json:"kind"` // role, active or break

	Role   string `json:"role,omitempty"`
	Reason string `json:"reason,omitempty"`
	Active string `json:"active,omitempty"`
	Epoch  uint32 `json:"epoch,omitempty"`

	key
	Token     uint64  `json:"token,omitempty"`
	Text      uint64  `json:"token_text,omitempty,string"` // see entry
	NextToken uint64  `json:"next_token,omitempty"`
	NextText  uint64  `json:"next_token_text,omitempty,string"`
	Holder    *client `json:"holder,omitempty"`
	By        string  `json:"by,omitempty"` // the address that sent the request
	Soft      bool    `json:"soft,omitempty"`
}

// changes returns the node's history, the newest first.
func (s *Server) changes() []change {
	all := []change{}
	for _, e := range s.cfg.History.Last() {
		all = append(all, changeOf(&e))
	}
	return all
}

func changeOf(e *node.Event) change {
	c := change{Time: instant(e.Time), Kind: e.Kind, Role: e.Role, Reason: e.Reason, Active: e.Active, Epoch: e.Epoch}
	if e.Kind == node.EventBreak {
		c.key, c.Token, c.NextToken, c.By = keyOf(e.Key), e.Token, e.NextToken, e.By
		c.Text, c.NextText, c.Soft = c.Token, c.NextToken, e.Soft
		c.Holder = &client{Name: e.Client, Addr: e.Addr}
	}
	return c
}

// client is a holder or waiter; see node.Client.
type client struct {
	Name string `json:"client"`
	Addr string `json:"addr"`
	Gone bool   `json:"gone,omitempty"`
}

func clientOf(c node.Client) client { return client(c) }

// writeJSON responds with an indented value.
func writeJSON(w http.ResponseWriter, code int, v any) { writeIndented(w, code, v, "  ") }

func writeIndented(w http.ResponseWriter, code int, v any, indent string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	enc := json.NewEncoder(jsonescape.Writer{To: w})
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	enc.Encode(v)
}

// failure is the response to a request that failed.
type failure struct {
	Error   string `json:"error"` // a code for programs
	Message string `json:"message"`
}

func fail(w http.ResponseWriter, code int, name, message string) {
	writeJSON(w, code, failure{name, message})
}
