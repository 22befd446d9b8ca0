package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// HandOff asks the active node to pass its role to the node with the id, or to the next one if that is
// nil. It returns the id of the new active node.
func (c *Client) HandOff(ctx context.Context, addr string, to *uint8) (active int, err error) {
	body, err := json.Marshal(map[string]*uint8{"node": to})
	if err != nil {
		return 0, err
	}
	var answer struct{ Active int }
	err = c.doWith(ctx, c.forActive(), http.MethodPost, addr, "/handoff", body, &answer)
	return answer.Active, err
}
