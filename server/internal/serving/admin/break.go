package admin

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/serving/node"
)

const (
	maxBreakBody = 4096
	// breakTimeout is how long a break waits for the standbys in sync mode.
	breakTimeout = 5 * time.Second
	// softBreakPath is a route of its own, so that no release can take the request for an immediate break.
	softBreakPath = "/soft-break"
)

// broken is the response to a successful break.
type broken struct {
	key
	Token     uint64 `json:"token"`
	Text      uint64 `json:"token_text,string"`
	NextToken uint64 `json:"next_token,omitempty"`
	NextText  uint64 `json:"next_token_text,omitempty,string"`
	Soft      bool   `json:"soft,omitempty"`
	EndsIn    int64  `json:"ends_in_ms,omitempty"`
}

// breakLock is POST /break and POST /soft-break.
func (s *Server) breakLock(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(2 * breakTimeout))
	k, token, err := readBreak(http.MaxBytesReader(w, r.Body, maxBreakBody))
	if err != nil {
		fail(w, http.StatusBadRequest, "bad-request", err.Error())
		return
	}
	by, scope := r.RemoteAddr, scopeOf(r)
	if a := scope.account; a != nil {
		by = a.Name + "@" + by
		if !scope.shows(k) || s.heldByAnother(k, token, a.Name) {
			remote, _ := netip.ParseAddrPort(r.RemoteAddr)
			s.cfg.Node.NoteForbiddenBreak(k, a.Name, remote)
			fail(w, http.StatusForbidden, "forbidden", "account "+a.Name+" can only break its own locks: ask the operators")
			return
		}
	}
	// The break continues if the client disconnects, so that the log has the result.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), breakTimeout)
	defer cancel()
	soft, end := r.URL.Path == softBreakPath, s.cfg.Node.Break
	if soft {
		end = s.cfg.Node.BreakSoftly
	}
	b, err := end(ctx, k, token, by)
	if err == nil || errors.Is(err, node.ErrUncertain) {
		const event = "a lock was broken by an operator"
		attrs := []slog.Attr{
			slog.String("key", string(k)), slog.Uint64("token", token),
			slog.String("holder", b.Holder.Name), slog.String("holder_address", b.Holder.Addr),
			slog.Uint64("next_token", b.Next), slog.String("asked_by", by),
		}
		if soft {
			attrs = append(attrs, slog.Bool("soft", true))
		}
		account := ""
		if scope.account == nil {
			s.cfg.Log.LogAttrs(ctx, slog.LevelWarn, event, attrs...)
		} else {
			account = scope.account.Name
			s.usageOf(scope.account).logBreak.Log(s.cfg.Log, slog.LevelWarn, event, attrs...)
		}
		s.cfg.History.Add(node.Event{
			Time: time.Now(), Kind: node.EventBreak, Key: k, Token: token, NextToken: b.Next,
			Client: b.Holder.Name, Addr: b.Holder.Addr, By: by, Account: account, Soft: soft,
		})
	}
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, broken{keyOf(k), b.Token, b.Token, b.Next, b.Next, soft, b.EndsIn.Milliseconds()})
	case errors.Is(err, node.ErrNotHeld):
		fail(w, http.StatusNotFound, "not-held", "no client holds this key")
	case errors.Is(err, node.ErrOtherToken):
		writeJSON(w, http.StatusConflict, struct {
			failure
			Token uint64 `json:"token"`
			Text  uint64 `json:"token_text,string"`
		}{failure{"token", "the key is held with another token: check who holds it now"}, b.Token, b.Token})
	case errors.Is(err, node.ErrNotActive):
		writeJSON(w, http.StatusMisdirectedRequest, struct {
			failure
			Active string `json:"active"`
		}{failure{"not-active", "another node is active: send the request to its admin port"}, b.Active})
	case errors.Is(err, node.ErrNoActive):
		fail(w, http.StatusServiceUnavailable, "no-active", "this node can't change its lock table at the moment: try again")
	default:
		fail(w, http.StatusServiceUnavailable, "uncertain", "the lock was broken, but the standbys have not confirmed it: if this node fails now, the old holder may have the lock again; check who holds it")
	}
}

// heldByAnother reports whether the grant exists, and is not known to be that of the account.
func (s *Server) heldByAnother(k []byte, token uint64, account string) bool {
	held, _ := s.cfg.Node.Key(k, protocol.AnyShare)
	return slices.ContainsFunc(append(held.Others, held.Grant), func(g node.Grant) bool { return g.Token == token && g.Account != account })
}

// readBreak parses the body of POST /break.
func readBreak(body io.Reader) (k []byte, token uint64, err error) {
	const want = `want {"key": "…", "token": 123}, or "key_hex" with the key in hexadecimal, "token_text": "123" with the token as text`
	var q struct {
		Key   *string `json:"key"`
		Hex   *string `json:"key_hex"`
		Token *uint64 `json:"token"`
		Text  *uint64 `json:"token_text,string"`
	}
	dec := json.NewDecoder(body)
	dec.DisallowUnknownFields()
	if err := dec.Decode(&q); err != nil {
		return nil, 0, fmt.Errorf("the body can't be read: %w; %s", err, want)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, 0, errors.New("the body has more than one JSON value; " + want)
	}
	if q.Token == nil {
		q.Token = q.Text
	}
	switch {
	case q.Text != nil && *q.Text != *q.Token:
		return nil, 0, errors.New("token and token_text differ: a program has probably rounded the number, so leave token out; " + want)
	case (q.Key == nil) == (q.Hex == nil):
		return nil, 0, errors.New("the body must have either key or key_hex; " + want)
	case q.Token == nil || *q.Token == 0:
		return nil, 0, errors.New("the token is missing: it identifies the grant to break; " + want)
	case q.Key != nil:
		k = []byte(*q.Key)
	default:
		if k, err = hex.DecodeString(*q.Hex); err != nil {
			return nil, 0, fmt.Errorf("key_hex: %w; %s", err, want)
		}
	}
	if !protocol.ValidKey(k) {
		return nil, 0, fmt.Errorf("%q is not a valid key: want 1 to %d bytes without spaces and control characters", k, protocol.MaxKey)
	}
	return k, *q.Token, nil
}
