package slab

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stile-lock/stile/protocol/invariants"
)

// record is so large that a page has few of them, and a test reaches many pages.
type record struct {
	number int
	_      [500]byte
}

type stored struct {
	ref    Ref
	record *record
	number int
}

// sizes are the numbers of records that a test goes through.
var sizes = []int{3, 50, 1500, 200, 900, 0}

// grows reports whether the next step towards the size adds a record. Some steps go the other way.
func grows(random *rand.Rand, n, size int) bool {
	return n == 0 || n < size == (random.IntN(4) > 0)
}

// takeAny removes a random element.
func takeAny[T any](random *rand.Rand, all *[]T) T {
	i, last := random.IntN(len(*all)), len(*all)-1
	taken := (*all)[i]
	(*all)[i] = (*all)[last]
	*all = (*all)[:last]
	return taken
}

// checkPages checks that only pages in use have memory, apart from the few that are kept.
func checkPages[T any](t *testing.T, p *pages[T]) {
	t.Helper()
	for i, pg := range p.all {
		if i >= keptPages && (pg.used == 0) != (pg.items == nil) {
			t.Fatalf("page %d has the slots %b in use, and %d items", i, pg.used, len(pg.items))
		}
		full := pg.used == p.full
		if full != (p.fullPages[i/64]>>(i%64)&1 != 0) || (i < p.firstOpen && !full) {
			t.Fatalf("page %d has the slots %b in use, but is noted otherwise", i, pg.used)
		}
	}
	keepsMany := len(p.all) > keptPages || cap(p.all) > 4*maxSpare
	if len(p.spare) > maxSpare || (p.n == 0 && keepsMany) {
		t.Fatalf("%d records have %d pages of %d, and %d spare ones", p.n, len(p.all), cap(p.all), len(p.spare))
	}
}

// walk is a cursor, with the records that it still has to visit.
type walk struct {
	cursor       Cursor
	due, visited map[int]bool
}

func startWalk(s *Slab[record], all []stored) *walk {
	w := &walk{s.Cursor(), map[int]bool{}, map[int]bool{}}
	for _, r := range all {
		w.due[r.number] = true
	}
	return w
}

func (w *walk) step(t *testing.T, s *Slab[record]) (more bool) {
	t.Helper()
	more = s.More(&w.cursor)
	r := s.Next(&w.cursor)
	switch {
	case more != (r != nil):
		t.Fatalf("More is %v, but Next returns %p", more, r)
	case !more && len(w.due) > 0:
		t.Fatalf("the cursor has missed %v", w.due)
	case more && (r.number == 0 || w.visited[r.number]):
		t.Fatalf("the cursor visits record %d, which is free or was visited before", r.number)
	case more:
		w.visited[r.number] = true
		delete(w.due, r.number)
	}
	return more
}

// TestSlab compares a slab with a list while both grow and shrink, and a cursor is under way.
func TestSlab(t *testing.T) {
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 1))
		var s Slab[record]
		var all []stored
		w, made := startWalk(&s, all), 0
		for _, size := range sizes {
			for len(all) != size {
				if grows(random, len(all), size) {
					made++
					ref, r := s.New()
					if ref == 0 || r.number != 0 {
						t.Fatalf("seed %d: the new record %d has the number %d", seed, ref, r.number)
					}
					r.number = made
					all = append(all, stored{ref, r, made})
				} else {
					r := takeAny(random, &all)
					if s.At(r.ref) != r.record || r.record.number != r.number {
						t.Fatalf("seed %d: record %d has moved or changed", seed, r.number)
					}
					s.Free(r.ref)
					delete(w.due, r.number)
				}
				if !w.step(t, &s) {
					w = startWalk(&s, all)
				}
			}
			checkPages(t, &s.pages)
			seen := 0
			for range s.All() {
				seen++
			}
			if s.Len() != size || seen != size {
				t.Fatalf("seed %d: Len is %d and All has %d records, want %d", seed, s.Len(), seen, size)
			}
		}
	}
}

// After a burst, a steady load moves to the first pages, so the others go back.
func TestPagesDrain(t *testing.T) {
	var s Slab[record]
	var few []Ref
	var others []Ref
	for i := range 3000 {
		ref, _ := s.New()
		if i%300 == 299 {
			few = append(few, ref)
		} else {
			others = append(others, ref)
		}
	}
	for _, ref := range others {
		s.Free(ref)
	}
	for _, ref := range few {
		s.Free(ref)
		s.New()
	}
	if len(s.pages.all) > keptPages {
		t.Errorf("%d records have %d pages", s.Len(), len(s.pages.all))
	}
}

// TestTexts compares Texts with a list, while strings of one range of lengths follow those of another.
func TestTexts(t *testing.T) {
	type storedText struct {
		text Text
		want []byte
	}
	random := rand.New(rand.NewPCG(1, 2))
	source := rand.NewChaCha8([32]byte{})
	var texts Texts
	var all []storedText
	for _, longest := range []int{20, maxWidth + 20, 70} {
		for _, size := range sizes {
			for len(all) != size {
				if grows(random, len(all), size) {
					b := make([]byte, random.IntN(longest))
					_, _ = source.Read(b) // never fails
					all = append(all, storedText{texts.Add(b), bytes.Clone(b)})
					clear(b)
					continue
				}
				s := takeAny(random, &all)
				got := texts.At(s.text)
				texts.Free(s.text)
				if !bytes.Equal(got, s.want) {
					t.Fatalf("got %x, want %x", got, s.want)
				}
			}
			for i := range texts.byWidth {
				checkPages(t, &texts.byWidth[i])
			}
			if texts.Len() != size {
				t.Fatalf("%d strings, want %d", texts.Len(), size)
			}
		}
	}
}

func TestEachLengthGetsTheSmallestWidth(t *testing.T) {
	for n := range maxWidth + 1 {
		class := classes[(n+7)/8]
		if widths[class] < n || (class > 0 && widths[class-1] >= n) {
			t.Errorf("%d bytes get a slot of %d", n, widths[class])
		}
	}
}

// TestShared uses more objects than Shared has places, so some of them collide.
func TestShared(t *testing.T) {
	type reference struct {
		ref    Ref
		object *int
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{2, 1000} {
		objects := make([]*int, n) // the first one stays nil
		for i := 1; i < n; i++ {
			objects[i] = new(i)
		}
		var s Shared[int]
		var all []reference
		for _, size := range sizes {
			for len(all) != size {
				if grows(random, len(all), size) {
					object := objects[random.IntN(n)]
					all = append(all, reference{s.Add(object), object})
					continue
				}
				r := takeAny(random, &all)
				if s.At(r.ref) != r.object {
					t.Fatalf("reference %d leads to another object", r.ref)
				}
				s.Free(r.ref)
			}
			if s.Len() > size || (n == 2 && s.Len() > 1) {
				t.Fatalf("%d references to %d objects have %d entries", size, n-1, s.Len())
			}
		}
	}
}

func TestUseAfterFree(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("only a build with the tag invariants checks references")
	}
	var s Slab[record]
	var texts Texts
	ref, _ := s.New()
	text := texts.Add([]byte("old"))
	s.Free(ref)
	texts.Free(text)
	for _, slot := range []string{"free", "reused"} {
		for name, use := range map[string]func(){
			"Slab.At":    func() { s.At(ref) },
			"Slab.Free":  func() { s.Free(ref) },
			"Texts.At":   func() { texts.At(text) },
			"Texts.Free": func() { texts.Free(text) },
		} {
			if !panics(use) {
				t.Errorf("%s accepts a freed reference whose slot is %s", name, slot)
			}
		}
		s.New()
		texts.Add([]byte("new"))
	}
}

func panics(f func()) (panicked bool) {
	defer func() { panicked = recover() != nil }()
	f()
	return false
}
