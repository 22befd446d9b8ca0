package load

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// kind selects one of the latencies of a Result.
type kind uint8

const (
	acquired kind = iota
	released
	handedOver
	sentLate
	kinds
)

// recorder buffers the samples of one goroutine, so that it seldom takes the run's lock.
type recorder struct {
	*run
	samples []sample
}

type sample struct {
	kind        kind
	at, latency time.Duration
}

// record takes a sample, which counts if `at` is within the measured time.
func (r *recorder) record(k kind, at instant, latency time.Duration) {
	if r.samples = append(r.samples, sample{k, at, latency}); len(r.samples) == 64 {
		r.flush()
	}
}

func (r *recorder) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.samples {
		if s.kind == released {
			r.counts.AllPairs++
		}
		if s.at >= r.Warmup && !r.over(s.at) {
			r.latencies[s.kind].Add(s.latency)
		}
	}
	r.samples = r.samples[:0]
}

// count increments a field of r.counts.
func (r *run) count(field *int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*field++
}

// Histogram collects latencies of up to ten minutes, with three significant digits. It is
// not safe for concurrent use.
type Histogram struct{ h *hdrhistogram.Histogram }

const maxLatency = 10 * time.Minute

// NewHistogram returns an empty histogram.
func NewHistogram() *Histogram { return &Histogram{hdrhistogram.New(1, int64(maxLatency), 3)} }

// Add adds a sample.
func (h *Histogram) Add(d time.Duration) { h.h.RecordValue(int64(min(max(d, 1), maxLatency))) }

// Latency is a distribution, in microseconds.
type Latency struct {
	Count int64   `json:"count"`
	Mean  float64 `json:"mean_us"`
	P50   float64 `json:"p50_us"`
	P90   float64 `json:"p90_us"`
	P99   float64 `json:"p99_us"`
	P999  float64 `json:"p99_9_us"`
	P9999 float64 `json:"p99_99_us"`
	Max   float64 `json:"max_us"`
}

// Latency summarizes the samples.
func (h *Histogram) Latency() Latency {
	at := func(percentile float64) float64 { return float64(h.h.ValueAtPercentile(percentile)) / 1e3 }
	return Latency{h.h.TotalCount(), h.h.Mean() / 1e3, at(50), at(90), at(99), at(99.9), at(99.99), at(100)}
}
