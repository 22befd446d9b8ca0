package history

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	tick       = 10 * time.Millisecond
	replicated = time.Second
)

// mistake is what the model's server does wrong.
type mistake string

const (
	noMistake        mistake = ""
	oldTimer         mistake = "the timer of a released lease ends the next lease"
	keepIgnored      mistake = "a keep is answered and changes nothing"
	waiterNotCopied  mistake = "a crash loses the grants to waiters"
	permitTooMany    mistake = "a semaphore has a holder too many"
	tokensStartAgain mistake = "tokens start again after a crash"
	keepRefused      mistake = "a keep is refused"
	releaseIgnored   mistake = "a release is answered and changes nothing"
	noTimer          mistake = "a lease ends only when a request comes"
)

// model is a server with clients, on a network that delays lines and loses connections. Without a quorum, a crash takes
// the server's table back by less than a second.
type model struct {
	History
	random  *rand.Rand
	mistake mistake
	events  map[time.Duration][]func()

	token  uint64
	leases map[uint64]lease
	copies []map[uint64]lease // one for each tick
	queue  []*Call
}

type lease struct {
	key    string
	end    time.Duration
	waited bool
}

func simulate(seed uint64, quorum bool, m mistake) *History {
	s := &model{random: rand.New(rand.NewPCG(seed, 0)), mistake: m, events: map[time.Duration][]func(){}, leases: map[uint64]lease{}}
	s.Promises = Promises{Quorum: quorum, Replicated: replicated, Late: time.Second}
	for range 2 {
		s.acquire("pair", 0)
	}
	for range 3 {
		s.acquire("lock", 0)
		s.acquire("semaphore", 2)
	}
	for ; s.Now < 30*time.Second; s.Now += tick {
		if s.Now%(5*time.Second) == 4*time.Second {
			s.crash()
		}
		for _, do := range s.events[s.Now] {
			do()
		}
		if m != noTimer {
			s.settle("")
		}
		s.copies = append(s.copies, maps.Clone(s.leases))
	}
	return &s.History
}

// upTo returns a random number of ticks, one at least.
func (s *model) upTo(d time.Duration) time.Duration {
	return time.Duration(1+s.random.Int64N(int64(d/tick))) * tick
}

func (s *model) after(d time.Duration, do func()) { s.events[s.Now+d] = append(s.events[s.Now+d], do) }

// send sends a request, and calls then when the call has ended. A request whose connection is lost may still arrive.
func (s *model) send(r Request, then func(*Call)) {
	c := &Call{Request: r, Sent: s.Now, Ended: Never, Left: Never}
	s.Calls = append(s.Calls, c)
	crashes := len(s.Faults)
	s.after(s.upTo(50*time.Millisecond), func() {
		if len(s.Faults) == crashes {
			s.serve(c)
		}
	})
	var wait func()
	wait = func() {
		if len(s.Faults) > crashes && c.Ended == Never {
			c.Ended, c.Left = s.Now, s.Now
		}
		if c.Ended == Never {
			s.after(tick, wait)
			return
		}
		then(c)
	}
	s.after(tick, wait)
}

func (s *model) answer(c *Call, a Answer) {
	lost := s.random.IntN(20) == 0
	s.after(s.upTo(50*time.Millisecond), func() {
		switch {
		case c.Ended != Never:
		case lost:
			c.Ended, c.Left = s.Now, s.Now
		default:
			c.Ended, c.Answer = s.Now, a
		}
	})
}

// acquire is a client that takes a key again and again.
func (s *model) acquire(key string, share int) {
	r := Request{Op: 'A', Key: key, Lease: s.upTo(3 * time.Second), Share: share}
	if key != "pair" && s.random.IntN(2) == 0 {
		r.Wait = protocol.NoQueue
	}
	s.send(r, func(c *Call) { s.hold(r, c.Answer.Token) })
}

func (s *model) hold(r Request, token uint64) {
	s.after(s.upTo(r.Lease), func() {
		switch choice := s.random.IntN(5); {
		case token == 0 || choice == 0:
			s.acquire(r.Key, r.Share)
		case choice < 3:
			r.Lease = s.upTo(3 * time.Second)
			s.send(Request{Op: 'K', Key: r.Key, Token: token, Lease: r.Lease}, func(*Call) { s.hold(r, token) })
		default:
			s.send(Request{Op: 'R', Key: r.Key, Token: token}, func(*Call) { s.hold(r, 0) })
		}
	})
}

func (s *model) serve(c *Call) {
	s.settle(c.Key)
	l, held := s.leases[c.Token]
	switch {
	case c.Op == 'A' && s.fits(c):
		s.grant(c, false)
	case c.Op == 'A' && c.Wait == protocol.NoQueue:
		s.answer(c, Answer{Op: 'T'})
	case c.Op == 'A':
		s.queue = append(s.queue, c)
	case !held || c.Op == 'K' && s.mistake == keepRefused:
		s.answer(c, Answer{Op: 'E', Code: protocol.CodeNotHeld})
	case c.Op == 'K':
		if s.mistake != keepIgnored {
			s.leases[c.Token] = lease{l.key, s.Now + c.Lease, l.waited}
		}
		s.answer(c, Answer{Op: 'K', Token: c.Token, Lease: c.Lease})
	default:
		if s.mistake != releaseIgnored {
			delete(s.leases, c.Token)
		}
		if s.mistake == oldTimer {
			s.after(l.end-s.Now, func() { maps.DeleteFunc(s.leases, func(_ uint64, o lease) bool { return o.key == l.key }) })
		}
		s.answer(c, Answer{Op: 'R', Token: c.Token})
	}
	s.settle(c.Key)
}

func (s *model) fits(c *Call) bool {
	room := max(c.Share, 1)
	if c.Share > 0 && s.mistake == permitTooMany {
		room++
	}
	for _, l := range s.leases {
		if l.key == c.Key {
			room--
		}
	}
	return room > 0
}

func (s *model) grant(c *Call, waited bool) {
	s.token++
	s.leases[s.token] = lease{c.Key, s.Now + c.Lease, waited}
	s.answer(c, Answer{Op: 'A', Token: s.token, Lease: c.Lease})
}

// settle ends the leases of a key, or of all keys for "", and grants the free keys to their waiters.
func (s *model) settle(key string) {
	maps.DeleteFunc(s.leases, func(_ uint64, l lease) bool { return l.end <= s.Now && (key == "" || l.key == key) })
	s.queue = slices.DeleteFunc(s.queue, func(c *Call) bool {
		fits := s.fits(c)
		if fits {
			s.grant(c, true)
		}
		return fits
	})
}

func (s *model) crash() {
	s.Faults = append(s.Faults, Fault{Before: s.Now, After: s.Now})
	s.queue = nil
	if !s.Quorum {
		s.leases = s.copies[len(s.copies)-int(s.upTo(replicated)/tick)]
	}
	switch s.mistake {
	case waiterNotCopied:
		maps.DeleteFunc(s.leases, func(_ uint64, l lease) bool { return l.waited })
	case tokensStartAgain:
		s.token += 1 << 32
		s.token %= 1 << 33
	}
}
