package server

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/suite"
)

// webRequest is the newest request of a client over HTTP.
type webRequest struct {
	nc          net.Conn
	method, key string
	response    chan webResponse
}

type webResponse struct {
	status            int
	contentType, body string
	err               error
}

// maxResponse is far more than any body needs.
const maxResponse = 64 << 10

func (s *scenario) webSteps(step func(expression string, f any)) {
	step(`^WHO requests "([A-Z]+) ([^"]*)"(?: with "([^":]+): ([^"]*)")?$`, s.request)
	step(`^WHO gets (\d+)(?: with (\S+) (.+))?$`, s.gets)
	step(`^WHO gets no response for ([\d.]+) s$`, s.getsNothing)
	step(`^WHO hangs up$`, func(who string) error {
		s.w.Note(who, "hangs up")
		return s.web[who].nc.Close()
	})
}

// tokens replaces the placeholders in a text that has no key.
func (s *scenario) tokens(text string) (string, error) { return s.expand(text, len(text)+1) }

// request sends a request, with a header that replaces the usual one of that name.
func (s *scenario) request(who, method, target, name, value string) error {
	target, err := s.tokens(s.w.Key(target))
	if err != nil {
		return err
	}
	nc, err := s.t.dialTo(s.w.Context(), s.t.HTTP)
	if err != nil {
		return s.w.Fail("the server to accept a connection at "+s.t.HTTP, err.Error())
	}
	s.w.Cleanup(func(context.Context) { _ = nc.Close() })
	header := map[string]string{"Host": s.t.HTTP, "Content-Length": "0"}
	if s.t.Secret != "" {
		header["Authorization"] = "Bearer " + s.t.Secret
	}
	text := method + " /v1/locks/" + target
	if name == "" {
		s.w.Sent(who, text)
	} else {
		header[name] = value
		s.w.Sent(who, text+" ⏎ "+name+": "+value)
	}
	text += " HTTP/1.1\r\n"
	for _, name := range slices.Sorted(maps.Keys(header)) {
		text += name + ": " + header[name] + "\r\n"
	}
	if _, err := io.WriteString(nc, text+"\r\n"); err != nil {
		return s.w.Fail("the server to read the request", err.Error())
	}
	path, _, _ := strings.Cut(target, "?")
	r := &webRequest{nc: nc, method: method, response: make(chan webResponse, 1)}
	s.web[who] = r
	go func() { r.response <- readResponse(nc) }()
	r.key, err = url.PathUnescape(path)
	return err
}

func readResponse(nc net.Conn) webResponse {
	r, err := http.ReadResponse(bufio.NewReader(io.LimitReader(nc, maxResponse)), nil)
	if err != nil {
		return webResponse{err: err}
	}
	body, err := io.ReadAll(r.Body)
	return webResponse{r.StatusCode, r.Header.Get("Content-Type"), strings.TrimSpace(string(body)), err}
}

// await returns the response as the transcript shows it, or "" if none comes within the time.
func (s *scenario) await(who string, within time.Duration) (r webResponse, seen string, err error) {
	select {
	case r = <-s.web[who].response:
	case <-time.After(within):
		return r, "", nil
	case <-s.w.Context().Done():
		return r, "", s.w.Stopped()
	}
	if seen = fmt.Sprint(r.status, " ", r.body); r.err != nil {
		seen = "no response: " + r.err.Error()
	}
	s.w.Received(who, seen)
	return r, seen, nil
}

func (s *scenario) getsNothing(who, seconds string) error {
	_, seen, err := s.await(who, suite.Seconds(seconds))
	if err != nil {
		return err
	}
	return s.w.Expect(seen == "", "no response to "+who, seen)
}

// gets compares the status, and a member of the body with a value in JSON. It also checks the form
// that every grant and every refusal has.
func (s *scenario) gets(who string, status int, path, want string) error {
	r, seen, err := s.await(who, suite.ServerAnswer)
	if err != nil {
		return err
	}
	var body any
	if r.status != status || json.Unmarshal([]byte(r.body), &body) != nil {
		return s.w.Fail(fmt.Sprintf("%d with JSON for %s", status, who), cmp.Or(seen, "no response"))
	}
	if status != http.StatusOK && (!strings.HasPrefix(r.contentType, "application/problem+json") || member(body, "status") != float64(status)) {
		return s.w.Fail("application/problem+json with the member status", r.contentType+": "+r.body)
	}
	if asked := s.web[who]; status == http.StatusOK && asked.method == http.MethodPost {
		text, _ := member(body, "token").(string)
		token, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return s.w.Fail("the token as a JSON string", seen)
		}
		s.grants[place{who, asked.key}] = grant{token: token}
		s.webGrants = append(s.webGrants, "R "+asked.key+" "+text)
	}
	if path == "" {
		return nil
	}
	if want, err = s.tokens(want); err != nil {
		return err
	}
	got, _ := json.Marshal(member(body, path)) // it came from JSON
	return s.w.Expect(string(got) == want, path+" "+want+" for "+who, seen)
}

// member returns what a path like holder.value leads to, or nil.
func member(v any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return v
}
