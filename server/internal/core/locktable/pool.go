package locktable

// The pools keep unused structs, so that a steady load does not allocate.

// maxPooled is how many unused structs of a type are kept for reuse. The garbage collector
// gets the rest after a burst.
const maxPooled = 1024

type requestPool struct {
	first *request // linked by request.next
	n     int
}

// get returns an empty request.
func (p *requestPool) get() *request {
	r := p.first
	if r == nil {
		return new(request)
	}
	p.first = r.next
	p.n--
	r.next = nil
	return r
}

func (p *requestPool) put(r *request) {
	if p.n >= maxPooled {
		return
	}
	*r = request{next: p.first}
	p.first = r
	p.n++
}

type queuePool struct{ free []*queue }

// get returns an empty queue.
func (p *queuePool) get() *queue {
	last := len(p.free) - 1
	if last < 0 {
		return new(queue)
	}
	q := p.free[last]
	p.free = p.free[:last]
	return q
}

// put takes an empty queue. One that was very long is not kept, as its slices would keep their memory.
func (p *queuePool) put(q *queue) {
	longest := max(cap(q.attached.items), cap(q.replicas.items), cap(q.others))
	if len(p.free) < maxPooled && longest <= maxPooled {
		p.free = append(p.free, q)
	}
}
