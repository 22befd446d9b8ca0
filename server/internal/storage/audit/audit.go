// Package audit writes ended grants and refused requests to a file, as lines of JSON. Whoever adds
// a line never waits for the disk: if that is too slow, lines are dropped and counted. refusals.go sums up
// repeated refusals.
package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
	"github.com/stile-lock/stile/server/internal/system/jsonescape"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

// Entry is a grant that has ended or is held while its node stops, or a request that was refused. It has no
// place for a secret or a nonce.
type Entry struct {
	Time            time.Time
	Account, Client string
	Remote          fmt.Stringer // may be nil; a grant has it only from a caller over HTTP

	// Of a grant.
	Token        uint64
	Value        string
	Waited, Held time.Duration
	Ended, By    string // Ended is "" for a grant that is still held
	Uncertain    bool

	// Of a refusal.
	Op       protocol.Op
	Break    bool // instead of Op
	Code     protocol.Code
	Stranger bool // the client has not shown a valid secret or certificate
}

// Line is an Entry in JSON, as the admin server has it too.
type Line struct {
	Time     time.Time `json:"time"`
	Event    string    `json:"event"` // grant, held, refusal, or dropped
	Key      string    `json:"key,omitempty"`
	KeyHex   string    `json:"key_hex,omitempty"` // instead, if it is not valid UTF-8
	Account  string    `json:"account,omitempty"`
	Client   string    `json:"client,omitempty"`
	Token    uint64    `json:"token,omitempty,string"`
	Value    string    `json:"value,omitempty"`
	ValueHex string    `json:"value_hex,omitempty"`
	Waited   *float64  `json:"waited_s,omitempty"`
	Held     *float64  `json:"held_s,omitempty"`
	Ended    string    `json:"ended,omitempty"`
	By       string    `json:"by,omitempty"`
	Op       string    `json:"op,omitempty"`
	Code     string    `json:"code,omitempty"`
	Remote   string    `json:"remote,omitempty"`
	Lines    uint64    `json:"lines,omitempty"` // that were dropped

	// Of a line that sums up refusals: how many, and the time of the first. The other fields are those of the last.
	Count uint64    `json:"count,omitempty"`
	Since time.Time `json:"since,omitzero"`

	// Uncertain: another node may have been active when this one recorded the line, and may tell otherwise.
	Uncertain bool `json:"uncertain,omitempty"`

	// Approximate is in the history only: the times may be off by an outage of the cluster.
	Approximate bool `json:"approximate,omitempty"`
}

func textOrHex(s string) (text, inHex string) {
	if utf8.ValidString(s) {
		return s, ""
	}
	return "", hex.EncodeToString([]byte(s))
}

func instant(t time.Time) time.Time { return t.UTC().Truncate(time.Microsecond) }

// Line returns the entry for a key.
func (e *Entry) Line(key []byte) Line {
	l := Line{Time: instant(e.Time), Event: "grant", Account: e.Account, Client: e.Client, Uncertain: e.Uncertain}
	l.Key, l.KeyHex = textOrHex(string(key))
	if e.Remote != nil {
		l.Remote = e.Remote.String()
	}
	if e.Code != 0 {
		l.Event = "refusal"
		l.Op, l.Code = e.Op.String(), e.Code.String()
		if e.Break {
			l.Op = "break"
		}
		return l
	}
	seconds := func(d time.Duration) *float64 { return new(float64(d.Microseconds()) / 1e6) }
	l.Value, l.ValueHex = textOrHex(e.Value)
	l.Token = e.Token
	l.Waited, l.Held = seconds(e.Waited), seconds(e.Held)
	l.Ended, l.By = e.Ended, e.By
	if e.Ended == "" {
		l.Event = "held"
	}
	return l
}

const (
	// maxQueued is how many lines of grants wait for the disk, and maxBatch how many bytes are written at once.
	maxQueued = 16 << 10
	maxBatch  = 256 << 10
	// Beyond maxQueued, reserved further places are for accounts that have fewer than fewLines in the queue.
	reserved = 4 << 10
	fewLines = 256
	// maxRefusals is how many refusals wait, in places of their own.
	maxRefusals = 1 << 10
	// problemFor is how long dropped lines are reported.
	problemFor = 10 * time.Minute
)

type queued struct {
	Entry
	keyLen uint8
	key    [protocol.MaxKey]byte
}

func newQueued(key []byte, e *Entry) queued {
	q := queued{Entry: *e}
	q.keyLen = uint8(copy(q.key[:], key))
	return q
}

func (q *queued) line() Line { return q.Line(q.key[:q.keyLen]) }

// Log is an open audit log. A nil Log wants no lines.
type Log struct {
	path     string
	prefixes []string
	log      *slog.Logger
	queue    chan queued
	quit     chan struct{}
	done     chan struct{}

	// How many lines of the queue are refusals, and how many are grants, by the hash of their account.
	refusals atomic.Int32
	grants   [1024]atomic.Int32
	seed     maphash.Seed

	strangers, clients sums

	dropped   atomic.Uint64
	droppedAt atomic.Int64           // in seconds since 1970
	failure   atomic.Pointer[string] // of the last write

	// Of the writer.
	file         *os.File
	torn         bool   // the file ends within a line
	dropsWritten uint64 // how many dropped lines the file reports
	logged       ratelog.Line
}

// Open starts a log for the keys with these prefixes, or for all if there are none.
func Open(path string, prefixes []string, log *slog.Logger) (*Log, error) {
	l := &Log{
		path: path, prefixes: prefixes, log: log, seed: maphash.MakeSeed(),
		queue: make(chan queued, maxQueued+reserved+maxRefusals), quit: make(chan struct{}), done: make(chan struct{}),
		strangers: sums{budget: forStrangers, byKind: map[kind]*sum{}},
		clients:   sums{budget: forClients, byKind: map[kind]*sum{}},
	}
	if err := l.reopen(); err != nil {
		return nil, err
	}
	go l.run()
	return l, nil
}

// Wants reports whether lines about this key are written.
func (l *Log) Wants(key []byte) bool {
	return l != nil && (len(l.prefixes) == 0 || slices.ContainsFunc(l.prefixes, func(p string) bool {
		return len(key) >= len(p) && string(key[:len(p)]) == p
	}))
}

// Add queues a line, or drops it. A refusal may be summed up instead.
func (l *Log) Add(key []byte, e *Entry) {
	counter := l.counterOf(e)
	if e.Code != 0 {
		hasPlace := counter.Load() < maxRefusals && len(l.queue) < maxQueued
		ownLine := l.sumsOf(e).add(key, e, hasPlace)
		if !ownLine {
			return
		}
	} else if len(l.queue)-int(l.refusals.Load()) >= maxQueued && counter.Load() >= fewLines {
		l.Drop(1)
		return
	}
	counter.Add(1)
	select {
	case l.queue <- newQueued(key, e):
	default:
		counter.Add(-1)
		l.Drop(1)
	}
}

// counterOf returns what counts the entry while it is in the queue.
func (l *Log) counterOf(e *Entry) *atomic.Int32 {
	if e.Code != 0 {
		return &l.refusals
	}
	return &l.grants[maphash.String(l.seed, e.Account)%uint64(len(l.grants))]
}

func (l *Log) sumsOf(e *Entry) *sums {
	if e.Stranger {
		return &l.strangers
	}
	return &l.clients
}

// AddOrWait queues a line. While the queue is full it waits for the disk, until ctx ends.
func (l *Log) AddOrWait(ctx context.Context, key []byte, e *Entry) {
	if ctx.Err() != nil {
		l.Add(key, e)
		return
	}
	l.counterOf(e).Add(1)
	select {
	case l.queue <- newQueued(key, e):
	case <-ctx.Done():
		l.counterOf(e).Add(-1)
		l.Drop(1)
	}
}

// Drop counts lines that are not written.
func (l *Log) Drop(lines int) {
	l.dropped.Add(uint64(lines))
	l.droppedAt.Store(time.Now().Unix())
}

// Dropped is the number of lines that were not written.
func (l *Log) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.dropped.Load()
}

// Problem tells of lines that were dropped lately, or is "".
func (l *Log) Problem() string {
	if l.Dropped() == 0 || time.Since(time.Unix(l.droppedAt.Load(), 0)) > problemFor {
		return ""
	}
	why := "its disk is too slow: choose fewer keys with --audit-prefixes"
	if failure := l.failure.Load(); failure != nil {
		why = *failure
	}
	return fmt.Sprintf("the audit log %s lacks %d lines: %s", l.path, l.Dropped(), why)
}

// Close writes what is queued, for so long at most.
func (l *Log) Close(within time.Duration) {
	if l == nil {
		return
	}
	close(l.quit)
	select {
	case <-l.done:
	case <-time.After(within):
	}
}

func (l *Log) run() {
	defer close(l.done)
	var batch bytes.Buffer
	enc := json.NewEncoder(&batch)
	enc.SetEscapeHTML(false)
	// Neither a Line nor a Buffer can make Encode fail.
	take := func(q queued) {
		l.counterOf(&q.Entry).Add(-1)
		_ = enc.Encode(q.line())
	}
	endPeriod := func() {
		for _, line := range append(l.clients.endPeriod(), l.strangers.endPeriod()...) {
			_ = enc.Encode(line)
		}
	}
	tick := time.NewTicker(period)
	defer tick.Stop()
	for ends := false; !ends; batch.Reset() {
		select {
		case q := <-l.queue:
			take(q)
			for len(l.queue) > 0 && batch.Len() < maxBatch {
				take(<-l.queue)
			}
		case <-tick.C:
			endPeriod()
		case <-l.quit:
			ends = len(l.queue) == 0
			if ends {
				endPeriod()
			}
		}
		endsWithGap := ends && l.dropped.Load() > l.dropsWritten
		if batch.Len() > 0 || endsWithGap {
			l.write(jsonescape.Invisible(batch.Bytes()))
		}
	}
}

func (l *Log) write(lines []byte) {
	err, dropped := l.reopen(), l.dropped.Load()
	var head []byte
	if l.torn {
		head = []byte("\n")
	}
	if dropped > l.dropsWritten {
		gap, _ := json.Marshal(Line{Time: instant(time.Now()), Event: "dropped", Lines: dropped - l.dropsWritten})
		head = append(append(head, gap...), '\n')
		l.logged.Log(l.log, slog.LevelWarn, "audit lines dropped", slog.Uint64("dropped", dropped), slog.String("file", l.path))
	}
	all, written := append(head, lines...), 0
	if err == nil {
		written, err = l.file.Write(all)
	}
	if written > 0 {
		l.torn = all[written-1] != '\n'
	}
	if written >= len(head) {
		l.dropsWritten = dropped
	}
	if err == nil {
		l.failure.Store(nil)
		return
	}
	remedy := cmp.Or(access.LogFileAdvice(err, l.path), "check its disk and its rights")
	l.failure.Store(new(err.Error() + ": " + remedy))
	l.Drop(bytes.Count(all[max(written, len(head)):], []byte("\n")))
}

// reopen opens the file, unless the open one still has the name. So logrotate need not send a signal.
func (l *Log) reopen() error {
	if l.file != nil {
		named, err := os.Stat(l.path)
		open, _ := l.file.Stat()
		if err == nil && open != nil && os.SameFile(named, open) {
			return nil
		}
		_ = l.file.Close() // all writes have reported their errors
		l.file, l.torn = nil, false
	}
	// A pipe without a reader must not keep the node from starting.
	file, err := disk.Create(l.path, os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0o640)
	if err == nil {
		l.file = file
	}
	return err
}
