// Package adminapi is the client of the nodes' admin servers: status, keys, and
// breaking a lock.
package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/plaintext"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// Client sends requests to a list of admin servers.
type Client struct {
	// Addrs are host:port, or http:// or https:// URLs. A plain host:port means
	// HTTPS if TLS is set and the host is not a loopback address, as on the nodes.
	Addrs  []string
	Secret string      // "": none
	TLS    *tls.Config // nil: HTTPS only for https:// URLs, with the system's authorities
	// Plaintext lets the secret leave this machine over plain HTTP.
	Plaintext bool
	// Timeout of a request; 0 means 3 s. The kernel accepts connections for a
	// stopped process, which then never responds. A break gets three times as long,
	// as it may wait for standbys, and a page of keys ten times, as the node may have
	// to sort millions.
	Timeout time.Duration
	// Forward asks a standby to pass Keys, Top, Break and HandOff on to the active node.
	Forward bool
	// PrefersHTTPS tries HTTPS first also at a loopback address, which may lead to a container or into a tunnel.
	PrefersHTTPS bool
	// SecretHint says what to do about a refused secret. Without it, an error names --admin-secret-file.
	SecretHint string

	once        sync.Once
	http, https *http.Client
}

const defaultTimeout = 3 * time.Second

// maxBody limits the size of a response.
const maxBody = 64 << 20

// Error is an error response. Its text says what to do.
type Error struct {
	Addr    string
	Status  int    // HTTP status
	Code    string // "error" in the body, "" if there is none
	Message string
	Token   uint64 // with code "token": the current holder's
	Active  string // with code "not-active": the active node's address for clients, "" if unknown

	secretHint string
}

func (e *Error) Error() string {
	switch {
	case e.Status == http.StatusUnauthorized && e.Code != "": // without a code it is from a proxy
		return e.Addr + " refused the request: " + e.Message + "; " + cmp.Or(e.secretHint, "give it to stile with --admin-secret-file or STILE_ADMIN_SECRET_FILE")
	case e.Code != "" && e.Message != "":
		return e.Addr + ": " + e.Code + ": " + e.Message
	case e.Code != "":
		return e.Addr + ": " + e.Code
	}
	return fmt.Sprintf("%s: responded with %d %s: is this the admin port of a node?", e.Addr, e.Status, http.StatusText(e.Status))
}

// SettingsError means that this client's settings don't suit the server, so a retry
// would not help.
type SettingsError struct {
	Addr string
	Text string // what is wrong, and what to do
}

func (e *SettingsError) Error() string { return e.Addr + " " + e.Text }

// TimeoutError means that the server did not respond in time: its process or machine
// is stopped, or the network drops packets.
type TimeoutError struct {
	Addr    string
	Timeout time.Duration
}

func (e *TimeoutError) Error() string {
	return fmt.Sprintf("%s: no answer within %v", e.Addr, e.Timeout)
}

// Status is a node's /status.
type Status struct {
	Version     string    `json:"version"`
	Commit      string    `json:"commit,omitempty"`
	Addr        string    `json:"addr"` // for clients
	Role        string    `json:"role"`
	Started     time.Time `json:"started"`
	Epoch       uint64    `json:"epoch"`
	Connections int       `json:"connections"`
	Held        int       `json:"held"`
	Waiting     int       `json:"waiting"`
	Stopping    bool      `json:"stopping"`
	Ready       bool      `json:"ready"` // as /readyz has it
	Counts      Counts    `json:"counts"`
	Problems    []string  `json:"problems"` // of the node itself
	Cluster     Cluster   `json:"cluster"`

	// The version at which the cluster works, and the highest one that the node allows.
	ClusterVersion    int `json:"cluster_version"`
	MaxClusterVersion int `json:"max_cluster_version"`

	// Replication is async, sync or quorum.
	Replication string `json:"replication"`

	// CertificateExpires is zero without TLS, and for a node of an older release.
	CertificateExpires time.Time `json:"certificate_expires,omitzero"`

	// Account is set for the secret of one: the numbers are its own, without Counts and Problems.
	Account string `json:"account,omitempty"`
}

// Counts are counters since the node was started.
type Counts struct {
	Grants      map[string]uint64 `json:"grants"`
	GrantsEnded map[string]uint64 `json:"grants_ended"`
	Timeouts    map[string]uint64 `json:"timeouts"`
	Renewals    uint64            `json:"renewals"`
}

// Cluster is a node's view of its cluster.
type Cluster struct {
	ID       int    `json:"id"`
	Role     string `json:"role"`
	Reason   string `json:"reason"`
	Mode     string `json:"mode"` // how clients are answered
	Epoch    string `json:"epoch"`
	Active   int    `json:"active"` // id, -1 if unknown
	Complete bool   `json:"complete"`
	Stopping bool   `json:"stopping"`
	Sync     bool   `json:"sync"`
	InSync   []int  `json:"in_sync,omitempty"`
	Handoff  string `json:"handoff,omitempty"`
	Peers    []Peer `json:"peers"`
}

// Peer is another node as seen by the one that reports it.
type Peer struct {
	ID           int      `json:"id"`
	Addr         string   `json:"addr"`
	Role         string   `json:"role"`
	Reachable    bool     `json:"reachable"`
	Incompatible bool     `json:"incompatible,omitempty"` // it answers, but no connection is possible
	Problem      string   `json:"problem,omitempty"`
	Cause        string   `json:"cause,omitempty"` // of a failed dial: Problem without the peer's name and address
	Replicating  bool     `json:"replicating"`     // from the reporting node
	Lag          *uint64  `json:"lag,omitempty"`
	Silent       *float64 `json:"silent_s,omitempty"`
	// As of the last connection to the peer; empty if they are unknown.
	Release           string `json:"release,omitempty"`
	MaxClusterVersion int    `json:"max_cluster_version,omitempty"`
}

// Serves reports whether the node serves clients itself.
func (s *Status) Serves() bool { return s.Cluster.Mode == "serve" && !s.Stopping }

// ActiveAddr returns the active node's address for clients, "" if the node knows none.
func (s *Status) ActiveAddr() string {
	if s.Serves() {
		return s.Addr
	}
	for _, p := range s.Cluster.Peers {
		if p.ID == s.Cluster.Active {
			return p.Addr
		}
	}
	return ""
}

// Unready returns why a node is not ready; "" if it is.
func (s *Status) Unready() string {
	switch {
	case s.Ready:
		return ""
	case s.Stopping:
		return "it is shutting down"
	case s.Cluster.Mode == "redirect" && !s.Cluster.Complete && s.reachesActive():
		return "it has no complete copy of the lock table yet"
	}
	return "see its problems, or its /readyz"
}

// RoleName returns the role, or "stopping".
func (s *Status) RoleName() string {
	if s.Stopping {
		return "stopping"
	}
	return s.Cluster.Role
}

// ClientsAre describes how a node treats clients.
func (c *Cluster) ClientsAre() string {
	switch c.Mode {
	case "serve":
		return "served"
	case "redirect":
		return "redirected"
	case "hold", "freeze":
		return "on hold"
	case "refuse":
		return "refused"
	}
	return shown.Text(c.Mode)
}

// Key is a key. It need not be valid UTF-8.
type Key string

// keyFields is a key in JSON.
type keyFields struct {
	Key *string `json:"key,omitempty"`
	Hex *string `json:"key_hex,omitempty"`
}

func (f keyFields) key() (Key, error) {
	if f.Hex != nil {
		b, err := hex.DecodeString(*f.Hex)
		return Key(b), err
	}
	if f.Key != nil {
		return Key(*f.Key), nil
	}
	return "", errors.New("the key is missing")
}

func fieldsOf(k Key) keyFields {
	text := string(k)
	if !utf8.ValidString(text) {
		text = hex.EncodeToString([]byte(text))
		return keyFields{Hex: &text}
	}
	return keyFields{Key: &text}
}

// Holding is a held key.
type Holding struct {
	Key     Key
	Grant           // the first one
	Holders int     // how many there are
	Others  []Grant // the next ones
	Waiting int
	Waiters []Waiter
}

// Grant is a holder of a key.
type Grant struct {
	Token  uint64     `json:"token"`
	Text   uint64     `json:"token_text,string"` // the same, for programs that round large numbers
	Since  time.Time  `json:"since"`
	Until  time.Time  `json:"until"`
	Holder ClientInfo `json:"holder"`
	Share  *int       `json:"share,omitempty"` // how many may hold the key together; 0: any number; nil: a lock

	Account  string `json:"account,omitempty"`
	Value    string `json:"value,omitempty"`
	ValueHex string `json:"value_hex,omitempty"` // instead, if it is not valid UTF-8
	Record   bool   `json:"record,omitempty"`    // the holder has finished, and left it behind
	Breaking bool   `json:"breaking,omitempty"`  // a soft break refuses its renewals
}

// RawValue returns the bytes of the value, "" if there is none.
func (g *Grant) RawValue() string {
	b, _ := hex.DecodeString(g.ValueHex)
	return g.Value + string(b)
}

type holdingJSON struct {
	keyFields
	Grant
	Holders int      `json:"holders"`
	Others  []Grant  `json:"others,omitempty"`
	Waiting int      `json:"waiting"`
	Waiters []Waiter `json:"waiters,omitempty"`
}

// MarshalJSON writes the same JSON as nodes.
func (h Holding) MarshalJSON() ([]byte, error) {
	return json.Marshal(holdingJSON{fieldsOf(h.Key), h.Grant, h.Holders, h.Others, h.Waiting, h.Waiters})
}

// UnmarshalJSON reads the JSON of nodes.
func (h *Holding) UnmarshalJSON(b []byte) error {
	var j holdingJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	return h.set(&j)
}

func (h *Holding) set(j *holdingJSON) error {
	k, err := j.key()
	*h = Holding{k, j.Grant, j.Holders, j.Others, j.Waiting, j.Waiters}
	return err
}

// ClientInfo is a holder or waiter: its name and address, "" if the node does not know them.
// Gone means that it is disconnected. It still holds its locks.
type ClientInfo struct {
	Client string `json:"client"`
	Addr   string `json:"addr"`
	Gone   bool   `json:"gone,omitempty"`
}

// Waiter is a client that waits for a key.
type Waiter struct {
	ClientInfo
	Since time.Time  `json:"since"`
	Until *time.Time `json:"until,omitempty"` // nil: no limit
	Share *int       `json:"share,omitempty"` // as in Grant
}

// Page is a part of a node's list of keys.
type Page struct {
	Active  bool      `json:"active"` // the node serves; otherwise the keys are those of its copy
	Node    string    `json:"node"`
	Held    int       `json:"held"`
	Waiting int       `json:"waiting"`
	Keys    []Holding `json:"keys"`
	Next    string    `json:"next,omitempty"`
	NextHex string    `json:"next_hex,omitempty"`

	// A node with a large table may choose the keys by a background scan, which began at ScanTime.
	ScanTime    time.Time `json:"scan_time,omitzero"`
	ScanPending bool      `json:"scan_pending,omitempty"` // there is no recent scan yet, so keys may be missing
}

// More reports whether there is another page.
func (p *Page) More() bool { return p.Next != "" || p.NextHex != "" }

// Query selects keys.
type Query struct {
	Prefix  string
	Limit   int // 1 to 10,000
	Waiters int // at most, per key
	order   string
	after   url.Values
	key     Key  // see Only
	atOnce  bool // see Top
}

// Only returns the query for exactly one key, which needs no scan of the lock table.
func Only(key Key) Query { return Query{Limit: 1, key: key} }

// After returns the query for the page after p.
func (q Query) After(p *Page) Query {
	q.after = url.Values{}
	if p.NextHex != "" {
		q.after.Set("after_hex", p.NextHex)
	} else {
		q.after.Set("after", p.Next)
	}
	return q
}

// Broken is the result of a break.
type Broken struct {
	Key       Key
	Token     uint64
	NextToken uint64 // of the next holder; 0: no client got the key next
	// Uncertain: the standbys have not confirmed the break. If the node fails now,
	// the old holder may have the lock again. NextToken is 0 then.
	Uncertain bool
	// Soft: the grant lasts until its release, and for EndsIn at most.
	Soft   bool
	EndsIn time.Duration
}

// Status requests /status from one server.
func (c *Client) Status(ctx context.Context, addr string) (*Status, error) {
	s := new(Status)
	return s, c.do(ctx, http.MethodGet, addr, "/status", nil, s)
}

// Keys requests a page of keys from one server.
func (c *Client) Keys(ctx context.Context, addr string, q Query) (*Page, error) {
	v := url.Values{"limit": {strconv.Itoa(q.Limit)}, "waiters": {strconv.Itoa(q.Waiters)}}
	if q.Prefix != "" {
		if utf8.ValidString(q.Prefix) {
			v.Set("prefix", q.Prefix)
		} else {
			v.Set("prefix_hex", hex.EncodeToString([]byte(q.Prefix)))
		}
	}
	if q.key != "" {
		v.Set("key_hex", hex.EncodeToString([]byte(q.key)))
	}
	if q.order != "" {
		v.Set("order", q.order)
	}
	for name, values := range q.after {
		v[name] = values
	}
	var got struct {
		Page
		Keys []holdingJSON `json:"keys"` // Holding.UnmarshalJSON would scan each key twice more
	}
	p := &got.Page
	header := c.forActive()
	if q.atOnce {
		header.Set("Prefer", "wait=0")
	}
	if err := c.doWith(ctx, header, http.MethodGet, addr, "/keys?"+v.Encode(), nil, &got); err != nil {
		return p, err
	}
	p.Keys = make([]Holding, len(got.Keys))
	for i := range got.Keys {
		if err := p.Keys[i].set(&got.Keys[i]); err != nil {
			return p, notOfNode(addr, err)
		}
	}
	return p, nil
}

// MaxTop is the most keys of each kind that Top returns.
const MaxTop = 100

// Top requests the keys with the longest queues and those held the longest from one
// server. It does not wait for a scan of a large table: the page then has ScanPending.
func (c *Client) Top(ctx context.Context, addr string) (*Page, error) {
	p, err := c.Keys(ctx, addr, Query{Limit: MaxTop, order: "busiest", atOnce: true})
	if err != nil {
		return nil, err
	}
	longest, err := c.Keys(ctx, addr, Query{Limit: MaxTop, order: "longest", atOnce: true})
	if err != nil {
		return nil, err
	}
	for _, h := range longest.Keys {
		if !slices.ContainsFunc(p.Keys, func(b Holding) bool { return b.Key == h.Key }) {
			p.Keys = append(p.Keys, h)
		}
	}
	return p, nil
}

// graceForOthers is how long EnoughPages waits for other nodes after the active one.
const graceForOthers = 200 * time.Millisecond

// EnoughPages requests the status from every server until all have responded, or the
// active node has, and then the keys as OnePage does.
func (c *Client) EnoughPages(ctx context.Context, q Query) []Answer[Page] {
	asking, enough := context.WithCancel(ctx)
	defer enough()
	nodes := All(asking, c, func(ctx context.Context, addr string) (*Status, error) {
		s, err := c.Status(ctx, addr)
		if err == nil && s.Serves() {
			time.AfterFunc(graceForOthers, enough)
		}
		return s, err
	})
	return OnePage(ctx, nodes, func(ctx context.Context, addr string) (*Page, error) { return c.Keys(ctx, addr, q) })
}

// OnePage asks the nodes that have given their status, the active one first, until one has
// answered: a listing costs a node time and memory. The rest have neither Got nor Err.
func OnePage(ctx context.Context, nodes []Answer[Status], ask func(ctx context.Context, addr string) (*Page, error)) []Answer[Page] {
	pages := make([]Answer[Page], len(nodes))
	for i, n := range nodes {
		pages[i] = Answer[Page]{Addr: n.Addr, Err: n.Err}
	}
	for _, serves := range []bool{true, false} {
		for i, n := range nodes {
			if n.Got == nil || n.Got.Serves() != serves {
				continue
			}
			p, err := ask(ctx, n.Addr)
			if pages[i].Err = err; err == nil {
				pages[i].Got, pages[i].At = p, time.Now()
				return pages
			}
		}
	}
	return pages
}

// Best returns the active node's answer, otherwise any; nil if there is none.
func Best(pages []Answer[Page]) *Answer[Page] {
	var best *Answer[Page]
	for i, p := range pages {
		if p.Got != nil && (best == nil || p.Got.Active && !best.Got.Active) {
			best = &pages[i]
		}
	}
	return best
}

// Break breaks a lock at one server.
func (c *Client) Break(ctx context.Context, addr string, key Key, token uint64) (*Broken, error) {
	return c.breakAt(ctx, addr, "/break", key, token)
}

// SoftBreak has one server refuse the renewals of a lock (SPEC.md 7.6).
func (c *Client) SoftBreak(ctx context.Context, addr string, key Key, token uint64) (*Broken, error) {
	return c.breakAt(ctx, addr, "/soft-break", key, token)
}

func (c *Client) breakAt(ctx context.Context, addr, path string, key Key, token uint64) (*Broken, error) {
	body, err := json.Marshal(struct {
		keyFields
		Token uint64 `json:"token"`
	}{fieldsOf(key), token})
	if err != nil {
		return nil, err
	}
	var answer struct {
		Token     uint64 `json:"token"`
		NextToken uint64 `json:"next_token"`
		Soft      bool   `json:"soft"`
		EndsInMS  int64  `json:"ends_in_ms"`
	}
	err = c.doWith(ctx, c.forActive(), http.MethodPost, addr, path, body, &answer)
	var e *Error
	if errors.As(err, &e) && e.Code == "uncertain" {
		return &Broken{Key: key, Token: token, Uncertain: true}, nil
	}
	if err != nil {
		return nil, err
	}
	return &Broken{Key: key, Token: answer.Token, NextToken: answer.NextToken, Soft: answer.Soft, EndsIn: time.Duration(answer.EndsInMS) * time.Millisecond}, nil
}

func (c *Client) do(ctx context.Context, method, addr, path string, body []byte, to any) error {
	return c.doWith(ctx, http.Header{}, method, addr, path, body, to)
}

// doWith is do with further fields of the request's header.
func (c *Client) doWith(ctx context.Context, header http.Header, method, addr, path string, body []byte, to any) error {
	timeout := cmp.Or(c.Timeout, defaultTimeout)
	if method == http.MethodPost {
		timeout *= 3
	} else if strings.HasPrefix(path, "/keys?") {
		timeout *= 10
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	base, err := c.base(addr)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("--admin %q is not an address: want host:port", addr)
	}
	req.Header = header
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.Secret != "" {
		req.Header.Set("Authorization", "Bearer "+c.Secret)
	}
	resp, err := c.clientFor(req.URL.Scheme).Do(req)
	if errors.Is(err, http.ErrSchemeMismatch) && c.mayUseHTTP(addr) {
		req = req.Clone(ctx)
		req.URL.Scheme = "http"
		req.Body, _ = req.GetBody() // it never fails for bytes
		resp, err = c.clientFor("http").Do(req)
	}
	if errors.Is(err, plaintext.ErrRefused) {
		return notSent(addr)
	}
	if err != nil {
		short := shortError(ctx, addr, err, timeout) // before the probe, which may use up the timeout
		if c.isClientPort(ctx, req.URL, err) {
			return fmt.Errorf("%s: %w", addr, ErrClientPort)
		}
		return short
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return shortError(ctx, addr, err, timeout)
	}
	if resp.StatusCode != http.StatusOK {
		e := &Error{Addr: addr, Status: resp.StatusCode, secretHint: c.SecretHint}
		var f struct {
			Error, Message string
			Token          uint64
			Active         string
		}
		if json.Unmarshal(b, &f) == nil {
			e.Code, e.Message, e.Token, e.Active = f.Error, f.Message, f.Token, f.Active
		} else if bytes.Contains(b, []byte("HTTPS server")) {
			return &SettingsError{addr, "expects HTTPS: give --tls or --tls-ca, and https:// before a loopback address"}
		}
		return e
	}
	if err := json.Unmarshal(b, to); err != nil {
		return notOfNode(addr, err)
	}
	return nil
}

func (c *Client) clientFor(scheme string) *http.Client {
	c.once.Do(func() {
		c.https = c.newHTTPClient(new(net.Dialer))
		c.http = c.https
		if c.Secret != "" && !c.Plaintext {
			c.http = c.newHTTPClient(plaintext.Dialer())
		}
	})
	if scheme == "https" {
		return c.https
	}
	return c.http
}

// newHTTPClient uses no proxy from the environment, so the dialer sees where the secret goes.
func (c *Client) newHTTPClient(dialer *net.Dialer) *http.Client {
	return &http.Client{
		Transport: &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: c.TLS, MaxIdleConnsPerHost: 2, IdleConnTimeout: 30 * time.Second},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse // nodes never redirect, and no other server may get the secret
		},
	}
}

func notSent(addr string) error {
	cure := plaintext.Cure
	if strings.HasPrefix(addr, "http://") {
		cure = "write https://, or on a trusted network give --plaintext (STILE_PLAINTEXT=true)"
	}
	return &SettingsError{addr, fmt.Sprintf("was not asked, as %v: %s", plaintext.ErrRefused, cure)}
}

func notOfNode(addr string, err error) error {
	return fmt.Errorf("%s: this is not the response of a node: %s; is it the admin port?", addr, shown.Text(err.Error()))
}

// shortError removes the URL and the method from an error of net/http.
func shortError(ctx context.Context, addr string, err error, timeout time.Duration) error {
	if ctx.Err() == context.DeadlineExceeded {
		return &TimeoutError{addr, timeout}
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return &SettingsError{addr, "does not use HTTPS: write http:// before its address, or leave out --tls and --tls-ca"}
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Err != nil && op.Op == "dial" {
		return fmt.Errorf("%s: %w", addr, op.Err)
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	return fmt.Errorf("%s: %w", addr, err)
}

func (c *Client) base(addr string) (string, error) {
	if strings.HasPrefix(addr, "http://") || strings.HasPrefix(addr, "https://") {
		return strings.TrimRight(addr, "/"), nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("--admin %q is not an address: want host:port or [v6]:port, like 127.0.0.1:5626", addr)
	}
	if c.TLS != nil && (c.PrefersHTTPS || !loopback(host)) {
		return "https://" + addr, nil
	}
	return "http://" + addr, nil
}

// mayUseHTTP reports whether HTTPS was only a first try, because a node that listens on loopback has no TLS on its admin port.
func (c *Client) mayUseHTTP(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && loopback(host)
}

func loopback(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback()
	}
	return strings.EqualFold(host, "localhost")
}

// Answer is the result of a request to one server.
type Answer[T any] struct {
	Addr string // of the admin server
	Got  *T     // nil: see Err
	Err  error
	At   time.Time // when it came
}

// All sends a request to every server concurrently. The answers are in the order of Addrs.
func All[T any](ctx context.Context, c *Client, ask func(ctx context.Context, addr string) (*T, error)) []Answer[T] {
	answers := make([]Answer[T], len(c.Addrs))
	var wg sync.WaitGroup
	for i, addr := range c.Addrs {
		wg.Go(func() {
			got, err := ask(ctx, addr)
			if err != nil {
				got = nil
			}
			answers[i] = Answer[T]{addr, got, err, time.Now()}
		})
	}
	wg.Wait()
	return answers
}
