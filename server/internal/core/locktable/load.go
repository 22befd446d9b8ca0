package locktable

// Loader fills a new standby with a stored table. The result is that of calling Apply for each change, but comes sooner: the
// changes are applied in groups (see readahead.go), and the leases are sorted once at the end, and not at each renewal.
type Loader struct {
	s     *Shard
	clock func() Time

	group [readAheadFor]*Change // point to copies
	n     int                   // how many of them wait
	texts []byte                // their keys and owners
}

// Load returns a loader. Nothing else may use the shard before [Loader.End].
func (s *Shard) Load(clock func() Time) *Loader {
	l := &Loader{s: s, clock: clock}
	copies := make([]Change, len(l.group))
	for i := range copies {
		l.group[i] = &copies[i]
	}
	s.leases.suspendOrder()
	return l
}

// Add takes the next change. The caller may reuse c and its bytes.
func (l *Loader) Add(c *Change) {
	kept := l.group[l.n]
	*kept = *c
	kept.Key, kept.Owner = l.keep(c.Key), l.keep(c.Owner)
	l.n++
	if l.n == len(l.group) {
		l.applyGroup()
	}
}

// keep returns a copy that is valid until the group has been applied.
func (l *Loader) keep(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	start := len(l.texts)
	l.texts = append(l.texts, text...)
	return l.texts[start:]
}

func (l *Loader) applyGroup() {
	l.s.ApplyAll(l.clock(), l.group[:l.n])
	l.n, l.texts = 0, l.texts[:0]
}

// End completes the table.
func (l *Loader) End() {
	l.applyGroup()
	l.s.leases.restoreOrder()
}
