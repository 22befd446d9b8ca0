package admin

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/audit"
)

// history is GET /history.
func (s *Server) history(w http.ResponseWriter, r *http.Request) {
	var q query
	values, err := url.ParseQuery(r.URL.RawQuery)
	for name := range values {
		switch name {
		case "key", "key_hex", "prefix", "prefix_hex", "limit":
		default:
			err = errors.New("the parameters are key or prefix (or key_hex, prefix_hex), and limit")
		}
	}
	if err == nil {
		q, err = queryOf(values)
	}
	if err != nil {
		fail(w, http.StatusBadRequest, "bad-request", err.Error())
		return
	}
	if s.cfg.Node.HistoryOff() {
		// Not 404, which stile takes for a release without a history.
		fail(w, http.StatusConflict, "history-off", "the history is turned off on this node: read its audit log if it has one, or start it without the setting history: off")
		return
	}
	scope := scopeOf(r)
	match := func(key []byte) bool {
		return bytes.HasPrefix(key, q.Prefix) && (q.key == nil || bytes.Equal(key, q.key)) && scope.shows(key)
	}
	page := struct {
		Node   string       `json:"node"`
		Since  time.Time    `json:"since"`
		Grants []audit.Line `json:"grants"`
		More   bool         `json:"more"`
	}{Node: s.cfg.Addr, Since: s.cfg.Node.Started().UTC().Truncate(time.Second)}
	scan := func() { page.Grants, page.More = s.cfg.Node.Past(match, q.Limit) }
	s.list(r, s.quickReads, scan, func() { writeJSON(w, http.StatusOK, page) })
}
