package client

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

type entry = scripted.Entry

// scenario is what the steps of one scenario share.
type scenario struct {
	driver
	net *scripted.Network

	dial    testee.Request
	given   []*scripted.Server // what the client was given
	started time.Duration      // when the client started
	callers map[string]*caller
	many    []*testee.Call // the calls of "1100 callers"

	mark    time.Duration   // of what the next "at once" counts from
	batch   time.Duration   // when the last "different keys" began
	batched int             // how many there were
	seen    map[*entry]bool // lines that a step has matched
	cur     *entry          // the last of them: "that server", "that connection"
	prevA   *entry          // the A before it
	answer  time.Duration   // when "that answer" was sent

	noTries bool // servers refuse each A that does not queue, and the steps pass over those

	periodEnd time.Time // of "that minute", or of "that record"
}

// caller is a user of the client, with one lock at a time.
type caller struct {
	name    string
	key     string
	calls   map[string]*testee.Call // by "acquire", "release", "keep"
	began   time.Duration           // when the acquire was sent
	lock    int                     // id of the acquire that has the lock
	token   string
	expires time.Duration // as the client says; 0 if it did not
	told    bool          // expires is set
	left    time.Duration // what was left of the count when the client last said so
	claim   string        // the key of the claim, if the lock was resumed
}

func (s *scenario) caller(name string) *caller {
	c := s.callers[name]
	if c == nil {
		c = &caller{name: name, calls: map[string]*testee.Call{}}
		s.callers[name] = c
	}
	return c
}

// act begins a step that does something: what follows counts from now.
func (s *scenario) act() { s.mark = s.w.Now() }

// network is made with the first server.
func (s *scenario) network() *scripted.Network {
	if s.net == nil {
		s.net = scripted.New(s.w)
	}
	return s.net
}

// pick is the servers that a step is about.
func (s *scenario) pick(who string) ([]*scripted.Server, error) {
	switch {
	case strings.HasPrefix(who, "each server"):
		return s.network().Servers, nil
	case who == "that server":
		if s.cur == nil {
			return nil, errors.New("no step before has named a server")
		}
		return []*scripted.Server{s.cur.Conn.Server}, nil
	}
	var list []*scripted.Server
	for _, word := range strings.FieldsFunc(who, func(r rune) bool { return r < '0' || r > '9' }) {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 || n > len(s.network().Servers) {
			return nil, fmt.Errorf("there is no server %s", word)
		}
		list = append(list, s.network().Servers[n-1])
	}
	return list, nil
}

// step registers a step; SRV and OP in the expression stand for what names
// servers and requests.
func step(sc *godog.ScenarioContext, expression string, f any) {
	expression = strings.ReplaceAll(expression, "SRV", `(server \d|servers \d(?:, \d)*(?: and \d)?|each server|that server)`)
	expression = strings.ReplaceAll(expression, "WHEN", `(,? at once|,? (?:within |[\d.]+ to )?[\d.]+ s(?: later)?|)`)
	sc.Step(suite.Expression("^"+expression+"$"), f)
}

// seconds parses a number of seconds of a feature file.
func seconds(text string) time.Duration {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		panic("not a number of seconds: " + text)
	}
	return time.Duration(f * float64(time.Second))
}

// when is the time window of a step, relative to the mark.
type when struct {
	text        string
	least, most time.Duration
}

// moment parses what WHEN matched.
func moment(text string) when {
	text = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(text), ","))
	number := func(s string) time.Duration { return seconds(strings.Fields(s)[0]) }
	switch {
	case text == "":
		return when{"", 0, suite.Answer}
	case text == "at once":
		return when{" at once", -suite.Way, suite.AtOnce}
	case strings.HasPrefix(text, "within "):
		return when{" " + text, -suite.Way, number(text[7:]) + suite.Late}
	case strings.Contains(text, " to "):
		least, most, _ := strings.Cut(text, " to ")
		return when{" " + text, number(least) - suite.Way, number(most) + suite.Late}
	default:
		d := number(text)
		return when{fmt.Sprintf(" %s", text), d - suite.Way, d + suite.Late}
	}
}

// span writes a duration for people.
func span(d time.Duration) string {
	return strconv.FormatFloat(float64(d.Round(time.Millisecond).Milliseconds())/1000, 'f', -1, 64) + " s"
}
