package server

import (
	"fmt"

	"github.com/stile-lock/stile/conformance/suite"
)

// MaxHeld is the highest limit of held locks that the suite can reach within their lease of 5 s.
const MaxHeld = 2000

// fillUp expects a refusal at the latest for the last lock: other clients may hold some too.
func (s *scenario) fillUp(conn string) error {
	const atOnce = 250
	most := s.t.Limits["held"]
	for first := 0; first < most; first += atOnce {
		var requests []string
		for i := first; i < min(first+atOnce, most); i++ {
			requests = append(requests, fmt.Sprintf("A room%d -1 5", i))
		}
		if err := s.send(conn, requests...); err != nil {
			return err
		}
		c, refused := s.conns[conn], false
		for range requests {
			a, err := c.Any(suite.ServerAnswer)
			if err != nil {
				return c.wrong("a grant or no-room", err)
			}
			if a.Op != 'A' && a.Code != "no-room" {
				return s.w.Fail("a grant or no-room", a.Text)
			}
			refused = refused || a.Op != 'A'
		}
		if refused {
			return nil
		}
	}
	return s.w.Fail("no-room", fmt.Sprintf("%d more grants", most))
}
