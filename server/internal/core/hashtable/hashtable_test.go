package hashtable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

type record struct {
	next *record
	hash uint32
}

type pointers struct{}

func (pointers) Link(r *record) **record { return &r.next }
func (pointers) Hash(r *record) uint32   { return r.hash }

// mix spreads the numbers over all hashes.
func mix(i int) uint32 { return uint32(uint64(i) * 0x9e3779b97f4a7c15 >> 32) }

func check(t *testing.T, table *Table[*record]) {
	t.Helper()
	if err := table.Check(); err != nil {
		t.Fatal(err)
	}
}

// indexed has records by number, in a table.
type indexed struct {
	table Table[*record]
	all   map[int]*record
	hash  func(i int) uint32
}

func (f *indexed) has(i int) bool {
	for r := f.table.First(f.hash(i)); r != nil; r = r.next {
		if r == f.all[i] {
			return true
		}
	}
	return false
}

// TestTable compares a table with a map, while it grows and shrinks.
func TestTable(t *testing.T) {
	for name, hash := range map[string]func(int) uint32{
		"spread":    func(i int) uint32 { return mix(i) },
		"counted":   func(i int) uint32 { return uint32(i) },
		"low bits":  func(i int) uint32 { return uint32(i) & 3 },
		"high bits": func(i int) uint32 { return uint32(i) << 20 },
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			f := indexed{table: New[*record](pointers{}), all: map[int]*record{}, hash: hash}
			for _, most := range []int{1, 10, 70, 3000, 100, 0} {
				for step := range 6000 {
					i := random.IntN(most + most/4 + 1)
					if r := f.all[i]; r != nil && (most == 0 || random.IntN(3) == 0) {
						f.table.Remove(r, r.hash, &r.next)
						if delete(f.all, i); r.next != nil {
							t.Fatal("a removed record is still linked")
						}
					} else if r == nil && most > 0 {
						r := &record{hash: hash(i)}
						f.all[i] = r
						f.table.Add(r, r.hash, &r.next)
					}
					if step%500 == 0 {
						check(t, &f.table)
					}
				}
				for i := len(f.all); i > most; { // shrink to the next size
					for j, r := range f.all {
						f.table.Remove(r, r.hash, &r.next)
						delete(f.all, j)
						break
					}
					i--
				}
				check(t, &f.table)
				if f.table.Len() != len(f.all) {
					t.Fatalf("%d records, want %d", f.table.Len(), len(f.all))
				}
				for i := range 4000 {
					if f.has(i) != (f.all[i] != nil) {
						t.Fatalf("record %d: found %v", i, f.has(i))
					}
				}
				seen := 0
				f.table.All(func(*record) { seen++ })
				if seen != len(f.all) {
					t.Fatalf("%d records are seen, want %d", seen, len(f.all))
				}
			}
			if n := len(f.table.segments); n > 1 {
				t.Errorf("%d segments were not freed", n)
			}
		})
	}
}

// TestTableSteps checks how much a single call can have to do.
func TestTableSteps(t *testing.T) {
	const n = 200_000
	f := New[*record](pointers{})
	records := make([]record, n)
	for i := range records {
		records[i].hash = mix(i)
		before := f.buckets
		if f.Add(&records[i], records[i].hash, &records[i].next); f.buckets > before+perSegment {
			t.Fatalf("%d buckets were added by one call", f.buckets-before)
		}
	}
	most := 0
	for i := range f.buckets {
		length := 0
		head, _ := f.at(i)
		for r := *head; r != nil; r = r.next {
			length++
		}
		most = max(most, length)
	}
	// Buckets that are not split yet have twice as many as the average.
	if most > 16*n/int(f.buckets) {
		t.Errorf("%d records in a bucket", most)
	}
	for i := range records {
		before := f.buckets
		if f.Remove(&records[i], records[i].hash, &records[i].next); before-f.buckets > 16 {
			t.Fatalf("%d buckets were taken away by one call", before-f.buckets)
		}
	}
}

// BenchmarkGrow adds records to a table, and reports the longest time that one took.
func BenchmarkGrow(b *testing.B) {
	for _, n := range []int{16_000, 160_000} { // a shard's share of 1 and 10 million keys
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			records := make([]record, n)
			for i := range records {
				records[i].hash = mix(i)
			}
			grow, shrink := make([]time.Duration, 0, b.N), make([]time.Duration, 0, b.N)
			b.ResetTimer()
			for range b.N {
				f := New[*record](pointers{})
				var up, down time.Duration
				for i := range records {
					start := time.Now()
					f.Add(&records[i], records[i].hash, &records[i].next)
					up = max(up, time.Since(start))
				}
				for i := range records {
					start := time.Now()
					f.Remove(&records[i], records[i].hash, &records[i].next)
					down = max(down, time.Since(start))
				}
				grow, shrink = append(grow, up), append(shrink, down)
			}
			slices.Sort(grow)
			slices.Sort(shrink)
			b.ReportMetric(float64(grow[len(grow)/2].Microseconds()), "µs-longest-add")
			b.ReportMetric(float64(shrink[len(shrink)/2].Microseconds()), "µs-longest-remove")
		})
	}
}
