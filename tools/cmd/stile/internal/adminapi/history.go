package adminapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// EndedGrant is a grant that has ended, or has become a record.
type EndedGrant struct {
	Time     time.Time `json:"time"` // of its end
	Key      string    `json:"key,omitempty"`
	KeyHex   string    `json:"key_hex,omitempty"` // instead, if it is not valid UTF-8
	Account  string    `json:"account,omitempty"`
	Client   string    `json:"client,omitempty"`
	Token    uint64    `json:"token,string"`
	Value    string    `json:"value,omitempty"`
	ValueHex string    `json:"value_hex,omitempty"`
	Waited   float64   `json:"waited_s"`
	Held     float64   `json:"held_s"`
	Ended    string    `json:"ended"`        // how
	By       string    `json:"by,omitempty"` // who has broken it

	Approximate bool `json:"approximate,omitempty"` // the times may be off by an outage of the cluster
	Uncertain   bool `json:"uncertain,omitempty"`   // two nodes may have been active, and the other one may tell otherwise
}

// RawKey returns the bytes of the key.
func (g *EndedGrant) RawKey() string { return raw(g.Key, g.KeyHex) }

// RawValue returns the bytes of the value, "" if there is none.
func (g *EndedGrant) RawValue() string { return raw(g.Value, g.ValueHex) }

func raw(text, inHex string) string {
	b, _ := hex.DecodeString(inHex)
	return text + string(b)
}

// History is the latest ended grants, the last one first.
type History struct {
	Since  time.Time    `json:"since"` // when the node has started, or the first of several
	Grants []EndedGrant `json:"grants"`
	More   bool         `json:"more"` // older ones are left out
}

// HistoryQuery selects ended grants.
type HistoryQuery struct {
	Prefix string
	Exact  bool // Prefix is the whole key
	Limit  int  // 1 to 10,000
}

// history requests the history from one server.
func (c *Client) history(ctx context.Context, header http.Header, addr string, q HistoryQuery) (*History, error) {
	name := "prefix_hex"
	if q.Exact {
		name = "key_hex"
	}
	v := url.Values{"limit": {strconv.Itoa(q.Limit)}, name: {hex.EncodeToString([]byte(q.Prefix))}}
	h := new(History)
	return h, c.doWith(ctx, header, http.MethodGet, addr, "/history?"+v.Encode(), nil, h)
}

// MergeHistories returns the latest grants that any node remembers, each once.
func MergeHistories(answers []Answer[History], limit int) History {
	// A record that is broken later has two entries.
	type id struct {
		key   string
		token uint64
		done  bool
	}
	all, at := History{Grants: []EndedGrant{}}, map[id]int{}
	for _, a := range answers {
		if a.Got == nil {
			continue
		}
		all.More = all.More || a.Got.More
		if all.Since.IsZero() || a.Got.Since.Before(all.Since) {
			all.Since = a.Got.Since
		}
		for _, g := range a.Got.Grants {
			k := id{g.RawKey(), g.Token, g.Ended == "done"}
			if i, seen := at[k]; !seen {
				at[k], all.Grants = len(all.Grants), append(all.Grants, g)
			} else {
				all.Grants[i] = merged(all.Grants[i], g)
			}
		}
	}
	slices.SortStableFunc(all.Grants, func(a, b EndedGrant) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Token, a.Token)) })
	if len(all.Grants) > limit {
		all.Grants, all.More = all.Grants[:limit], true
	}
	return all
}

// merged returns the better of two entries for a grant. It is uncertain if one of them is.
func merged(a, b EndedGrant) EndedGrant {
	uncertain := a.Uncertain || b.Uncertain
	if b.better(&a) {
		a = b
	}
	a.Uncertain = uncertain
	return a
}

// better reports whether the entry tells more of a grant than another node's. If two nodes were active, the one
// that the holder has talked to knows the true ending, and the other one ends its copy later.
func (g *EndedGrant) better(other *EndedGrant) bool {
	switch {
	case g.Ended == "released" && other.Ended == "lost-in-merge":
		return true
	case g.Ended == "lost-in-merge" && other.Ended == "released":
		return false
	case g.details() != other.details():
		return g.details() > other.details()
	}
	return (g.Uncertain || other.Uncertain) && g.Time.Before(other.Time)
}

// details counts what a node knows of a grant.
func (g *EndedGrant) details() (n int) {
	for _, known := range []bool{!g.Approximate, g.Client != "", g.Account != "", g.Waited > 0, g.Ended != "released" && g.Ended != "expired"} {
		if known {
			n++
		}
	}
	return n
}
