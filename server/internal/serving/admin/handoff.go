package admin

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// handOff serves POST /handoff.
func (s *Server) handOff(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * time.Second))
	var body struct {
		Node *uint8 `json:"node"`
	}
	in := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10))
	in.DisallowUnknownFields()
	if err := in.Decode(&body); err != nil && !errors.Is(err, io.EOF) {
		fail(w, http.StatusBadRequest, "bad-request", `want {"node": 1} with the successor's id, or no body for the next node: `+err.Error())
		return
	}
	to := contract.AnyNode
	if body.Node != nil {
		to = int(*body.Node)
	}
	switch active, err := s.cfg.HandOff(r.Context(), to); {
	case errors.Is(err, contract.ErrNotActive):
		fail(w, http.StatusMisdirectedRequest, "not-active", "this node is not active: send the request to the admin port of the active node")
	case err != nil:
		fail(w, http.StatusConflict, "no-handoff", err.Error())
	default:
		s.cfg.Log.Info("an operator has chosen the active node", slog.Int("active", int(active)), slog.String("asked_by", r.RemoteAddr))
		writeJSON(w, http.StatusOK, map[string]uint8{"active": active})
	}
}
