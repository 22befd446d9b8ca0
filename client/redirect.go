package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// unlistedTop bounds how many addresses redirects can make a client dial.
const unlistedTop = 16

// follow finds the endpoint that a redirect names, or says why it is refused; a
// refused one counts as an answer that no active server is known. n is the
// connection that the redirect came on. It becomes a spare.
func (c *Client) follow(n *conn, addr []byte, now time.Time) (*endpoint, error) {
	c.troubles++
	n.endpoint.home.spare = true
	n.endpoint.home.ceases(now)
	s, err := c.redirectEndpoint(n, string(addr))
	c.lastRedirect = redirect{sender: n.endpoint.addr.text, to: string(addr), secure: n.secure, target: s, refusal: err}
	if err != nil {
		c.cfg.log.Warn("stile: redirect refused", "from", n.endpoint.addr.text, "to", string(addr), "reason", err)
		return nil, err
	}
	return s, nil
}

func (c *Client) redirectEndpoint(n *conn, text string) (*endpoint, error) {
	a, err := parseAddress(text)
	switch {
	case err != nil:
		return nil, err
	case a.unspecified():
		return nil, errors.New("it is the unspecified address")
	case a.same(n.endpoint.addr) || n.peerOK && a.same(n.peer):
		return nil, errors.New("it leads back to the server that sent it")
	case a.loopback() && !(n.peerOK && n.peer.loopback()):
		return nil, errors.New("it is a loopback address of another machine")
	}
	var found *endpoint
	for _, s := range c.endpoints {
		if s.addr.same(a) {
			s.spare = false
			if found == nil || found.conn == nil {
				found = s
			}
		}
	}
	if found != nil {
		if found.conn != nil && found.conn.live {
			found.ceased = time.Time{}
		}
		return found, nil
	}
	if c.cfg.onlyListed {
		return nil, errors.New("it is not among the addresses that the client was given")
	}
	if !c.roomForUnlisted() {
		return nil, fmt.Errorf("%d addresses that the client was not given are in use already", unlistedTop)
	}
	s := c.addEndpoint(a, false)
	s.ceases(time.Now())
	return s, nil
}

// redirect is what an error needs to know of a redirect.
type redirect struct {
	sender, to string
	secure     bool      // it came over TLS
	target     *endpoint // nil if it was not followed
	refusal    error     // why it was not followed
}

// explainRedirect tells why the latest redirect can't be used, in the words of SPEC.md 13.9. It changes the
// reason of the redirect's sender, unless the sender has answered something else since.
func (c *Client) explainRedirect(all []AddrError) {
	last := &c.lastRedirect
	i := slices.IndexFunc(all, func(a AddrError) bool {
		return a.Addr == last.sender && strings.HasPrefix(strings.TrimPrefix(a.Reason, "connected; "), "redirect")
	})
	if i < 0 {
		return
	}
	why := c.whyUnusable(last)
	if why != "" {
		all[i].Reason = "redirects to " + shown(last.to) + ", but the client can't use that redirect: " + why +
			". If clients can't reach each node directly, connect them to stiled --listen-forward"
	}
}

// whyUnusable returns "" if the redirect leads to a server.
func (c *Client) whyUnusable(r *redirect) string {
	if r.refusal != nil {
		return r.refusal.Error()
	}
	isLive := func(s *endpoint) bool { return s.addr.same(r.target.addr) && s.conn != nil && s.conn.live }
	if slices.ContainsFunc(c.endpoints, isLive) {
		return ""
	}
	answer, refused := errors.AsType[*ServerError](r.target.lastErr)
	withheld := !r.target.listed && !r.secure
	if withheld && refused && answer.Code == protocol.CodeUnauthorized {
		return "without TLS, the secret is sent only to addresses that the client was given"
	}
	return "there is no connection to that address"
}

// roomForUnlisted makes room for one more unlisted address, if need be by
// dropping the one that has not served for longest.
func (c *Client) roomForUnlisted() bool {
	var count int
	var oldest *endpoint
	for _, s := range c.endpoints {
		if s.listed {
			continue
		}
		count++
		if !s.ceased.IsZero() && !s.trying && (oldest == nil || s.ceased.Before(oldest.ceased)) {
			oldest = s
		}
	}
	if count < unlistedTop {
		return true
	}
	if oldest == nil {
		return false
	}
	oldest.remove()
	return true
}

// ceases takes note that an unlisted address does not serve any more, and
// drops it in a while unless it serves again.
func (s *endpoint) ceases(now time.Time) {
	if s.listed || !s.ceased.IsZero() || s.c.disconnected {
		return
	}
	s.ceased = now
	if s.retire != nil {
		s.retire.Reset(unlistedKeep)
		return
	}
	s.retire = time.AfterFunc(unlistedKeep, func() {
		s.c.mu.Lock()
		defer s.c.mu.Unlock()
		if s.removed || s.c.disconnected || s.ceased.IsZero() {
			return
		}
		if left := unlistedKeep - time.Since(s.ceased); left > 0 || s.trying {
			s.retire.Reset(max(left, time.Second))
			return
		}
		s.remove()
	})
}

// remove takes an unlisted endpoint out of the rotation for good.
func (s *endpoint) remove() {
	c := s.c
	s.removed = true
	c.lifelines.drop(s)
	s.retire.Stop()
	for i, t := range c.endpoints {
		if t == s {
			c.endpoints = append(c.endpoints[:i], c.endpoints[i+1:]...)
			if c.cursor > i {
				c.cursor--
			}
			c.cursor %= len(c.endpoints)
			break
		}
	}
	if n := s.conn; n != nil {
		n.fail(errors.New("dropped: it has not served for 30 seconds"))
	}
	s.kick()
}
