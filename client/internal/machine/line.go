package machine

import "github.com/stile-lock/stile/protocol"

// line has all that the client has for one key, so that an acquire and its release look the key up only once each.
type line struct {
	key       string
	calls     list[acquire]
	queries   int
	queues    []*queue       // of its unanswered A and W; an empty one is free for another connection
	grants    list[Grant]    // that are held, ascending by token
	releases  list[request]  // that are unanswered
	unawaited list[delivery] // see second_try.go
	link      link[line]     // in one of the lists of lines
}

func (l *line) isEmpty() bool {
	count := l.calls.len + l.queries + l.grants.len + l.releases.len + l.unawaited.len
	for _, q := range l.queues {
		count += q.len
	}
	return count == 0
}

// queueOn returns the unanswered requests with op on n, or nil if there are none. l may be nil.
func (l *line) queueOn(n *Conn, op protocol.Op) *queue {
	if l == nil {
		return nil
	}
	for _, q := range l.queues {
		if q.len > 0 && q.head.item.conn == n && q.head.item.op == op {
			return q
		}
	}
	return nil
}

func (l *line) acquiresOn(n *Conn) *queue { return l.queueOn(n, protocol.OpAcquire) }

// queueFor returns the queue that an A or a W joins.
func (l *line) queueFor(r *request) *queue {
	q := l.queueOn(r.conn, r.op)
	if q != nil {
		return q
	}
	for _, q := range l.queues {
		if q.len == 0 {
			*q = queue{}
			return q
		}
	}
	l.queues = append(l.queues, new(queue))
	return l.queues[len(l.queues)-1]
}

// lines has the line of each key that is in use. It reuses lines, so that it allocates nothing.
type lines struct {
	of      map[string]*line
	touched list[line] // in this step, and perhaps empty
	free    list[line]
}

func (ls *lines) use(key string) *line {
	l := ls.of[key]
	if l != nil {
		return l
	}
	if ls.free.len > 0 {
		l = ls.free.pop()
	} else {
		l = new(line)
	}
	l.key = key
	ls.of[key] = l
	return l
}

// touch is called when something has left a line.
func (ls *lines) touch(l *line) {
	if l.link.list == nil {
		ls.touched.push(&l.link, l)
	}
}

// tidy forgets the lines that have become empty. It waits for the end of a step, so that no operation loses its line.
func (ls *lines) tidy() {
	for ls.touched.len > 0 {
		l := ls.touched.pop()
		if l.isEmpty() {
			delete(ls.of, l.key)
			ls.free.pushFront(&l.link, l)
		}
	}
}
