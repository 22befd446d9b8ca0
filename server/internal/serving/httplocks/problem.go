package httplocks

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/system/jsonescape"
)

// writeFor is how long a client may take to read a response.
const writeFor = 10 * time.Second

// problem is the body of a refusal (RFC 9457). Without a type, the title is that of the status.
type problem struct {
	Title  string   `json:"title"`
	Status int      `json:"status"`
	Code   string   `json:"code"`
	Detail string   `json:"detail"`
	Holder **holder `json:"holder,omitempty"` // of a 409, if it is known; null: none
	subject

	code protocol.Code
}

func newProblem(status int, code protocol.Code, detail string) *problem {
	return &problem{Title: http.StatusText(status), Status: status, Code: code.String(), Detail: detail, code: code}
}

// refusals has the status of each code, and what to say if the node says nothing.
var refusals = map[protocol.Code]struct {
	status int
	detail string
}{
	protocol.CodeBadRequest:   {http.StatusBadRequest, "the request is malformed"},
	protocol.CodeBadKey:       {http.StatusBadRequest, "the key is malformed"},
	protocol.CodeUnauthorized: {http.StatusUnauthorized, "the active node refuses the secret: it was just removed, or the nodes don't have the same --secret-file and --accounts-file"},
	protocol.CodeNotHeld:      {http.StatusGone, "the key is not held with this token: its lease has ended, or it was released, perhaps by an earlier try of this request"},
	protocol.CodeSpent: {http.StatusConflict, "the acquire with this Idempotency-Key is over: use a new one for each acquire, also if you have not got a token for this one. " +
		"If an earlier attempt got no response, first send DELETE /v1/acquires with this Idempotency-Key, which frees any lock of that attempt"},
	protocol.CodeSuperseded: {http.StatusConflict, "a later request with this Idempotency-Key has taken this one's place in the queue"},
	protocol.CodeQueueFull:  {http.StatusTooManyRequests, "too many requests wait: try again later"},
	protocol.CodeForbidden:  {http.StatusForbidden, "the account has no right to do this with this key"},
	protocol.CodeOverQuota:  {http.StatusTooManyRequests, "the account has used up a quota: try again later"},
	protocol.CodeNoRoom:     {http.StatusTooManyRequests, "too many locks are held: try again later"},
	protocol.CodeLimit:      {http.StatusTooManyRequests, "the node has too many connections: try again later"},
	protocol.CodeNoActive:   {http.StatusServiceUnavailable, "this node reaches no active node: try again, at any node"},
	protocol.CodeStopping:   {http.StatusServiceUnavailable, "this node stops: try again at another one"},
}

// problemOf returns the problem for a code. detail may be empty.
func problemOf(code protocol.Code, detail string) *problem {
	r, known := refusals[code]
	if !known {
		return newProblem(http.StatusServiceUnavailable, code, "the active node refuses the request with a code that this one does not know: upgrade all nodes")
	}
	if detail == "" {
		detail = r.detail
	}
	return newProblem(r.status, code, detail)
}

func (p *problem) write(w http.ResponseWriter) {
	switch p.Status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="stile"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, p.Status, "application/problem+json", p)
}

func writeJSON(w http.ResponseWriter, status int, contentType string, v any) (delivered bool) {
	body, err := json.Marshal(v)
	if err != nil {
		panic(err) // all types are those of this package
	}
	return write(w, status, contentType, append(jsonescape.Invisible(body), '\n'))
}

// write reports whether the kernel has taken the response.
func write(w http.ResponseWriter, status int, contentType string, body []byte) (delivered bool) {
	rc, h := http.NewResponseController(w), w.Header()
	_ = rc.SetWriteDeadline(time.Now().Add(writeFor))
	h.Set("Content-Type", contentType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, err := w.Write(body)
	return err == nil && rc.Flush() == nil
}
