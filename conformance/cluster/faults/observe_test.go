//go:build linux

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/faults/internal/judge"
)

// keyList is what /keys and stile keys --json have.
type keyList struct{ Keys []listedKey }

type listedKey struct {
	Token   uint64 `json:"token_text,string"`
	Account string
	Holder  struct{ Client string }
}

// readHolders records whom the active node and stile keys name as the holders.
func (r *run) readHolders() {
	var fromNode, fromCommand keyList
	r.until("/keys answers", func() error { return r.get(r.active, "/keys?limit=1000", &fromNode) })
	r.until("stile keys answers", func() error {
		output, err := r.adminCommand(r.active, "keys", "canary/", "--json", "--limit=1000").Output()
		if err != nil {
			return err
		}
		return json.Unmarshal(output, &fromCommand)
	})
	for source, list := range map[string]keyList{"/keys": fromNode, "stile keys": fromCommand} {
		for _, key := range list.Keys {
			r.record.AddHolder(judge.Holder{Source: source, Token: key.Token, Account: key.Account, Client: key.Holder.Client, Seen: time.Now()})
		}
	}
}

func (r *run) readHistories() {
	for _, id := range r.ids() {
		r.readHistory(id, "limit=1000")
	}
}

// readHistory records and returns the entries of a node's history.
func (r *run) readHistory(id int, query string) []judge.Line {
	var history struct{ Grants []judge.Line }
	r.until("/history answers", func() error { return r.get(id, "/history?"+query, &history) })
	for i := range history.Grants {
		line := &history.Grants[i]
		line.Node = id
		line.Source = judge.History
		line.Seen = time.Now()
	}
	r.record.AddHistory(history.Grants)
	return history.Grants
}

// followAuditLogs records each line of the audit logs when it appears, until the returned function is called.
func (r *run) followAuditLogs() (stop func()) {
	done := make(chan struct{})
	var followers sync.WaitGroup
	for _, id := range r.ids() {
		file, err := os.OpenFile(r.auditLog(id), os.O_CREATE|os.O_RDONLY, 0o600)
		ok(r.t, err)
		followers.Go(func() {
			defer func() { _ = file.Close() }()
			follow(file, done, func(text []byte) {
				line := judge.Line{Node: id, Source: judge.AuditLog, Seen: time.Now()}
				// A kill can tear a line. If others can't be read, the checker misses them.
				err := json.Unmarshal(text, &line)
				if err == nil {
					r.record.AddLine(line)
				}
			})
		})
	}
	return func() {
		close(done)
		followers.Wait()
	}
}

// follow calls a function for each line of a growing file, and reads once more after done is closed.
func follow(file io.Reader, done <-chan struct{}, each func(line []byte)) {
	var unread bytes.Buffer
	for last := false; !last; {
		select {
		case <-done:
			last = true
		case <-time.After(50 * time.Millisecond):
		}
		_, _ = unread.ReadFrom(file) // the next turn tries again
		complete := unread.Next(bytes.LastIndexByte(unread.Bytes(), '\n') + 1)
		for line := range bytes.Lines(complete) {
			each(line)
		}
	}
}

// recordLogs learns from the nodes' logs what the test has not planned. On a busy machine a node can
// take over at any time, and without a quorum that may lose locks.
func (r *run) recordLogs(logs string) {
	for _, bad := range []string{"panic:", "fatal error:", "DATA RACE"} {
		_, rest, found := strings.Cut(logs, bad)
		if found {
			r.record.Report(judge.NodeFailed, "", r.began, "a node wrote %s%.2000s", bad, rest)
		}
	}
	for _, process := range strings.Split(logs, "== node ") {
		const flood = 4000 // lines; package rig keeps 5,000
		if strings.Count(process, "\n") > flood {
			r.record.Report(judge.NodeFailed, "", r.began, "node %.1s wrote more than %d lines, at last: %s", process, flood, lastLine(process))
		}
	}
	for line := range strings.Lines(logs) {
		stamp, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		at, err := time.Parse(time.RFC3339, stamp)
		if err == nil {
			r.recordLogLine(at, line)
		}
	}
}

func lastLine(log string) string {
	_, last, _ := strings.Cut(log[strings.LastIndex(log, "\ntime=")+1:], " ")
	return fmt.Sprintf("%.200s", strings.TrimSpace(last))
}

func (r *run) recordLogLine(at time.Time, line string) {
	if strings.Contains(line, `"this node is active"`) || strings.Contains(line, `"this node is no longer active"`) {
		r.record.AddWindow(judge.Window{Event: judge.RoleChange, From: at, To: at.Add(time.Millisecond)})
	}
	merges := strings.Contains(line, "another node is active too")
	elected := strings.Contains(line, "no other node was active")
	i := r.roundAt(at)
	round := r.rounds[i]
	planned := i == 0 && elected || round.splits || elected && !round.firstCrash.IsZero() && !at.Before(round.firstCrash.Truncate(time.Millisecond))
	if r.Mode == judge.Quorum || planned || !merges && !elected {
		return
	}
	// The two active nodes have met by the end of the next round at the latest.
	r.note("unplanned: %s", strings.TrimSpace(line))
	to := r.rounds[min(i+1, len(r.rounds)-1)].to
	r.record.AddWindow(judge.Window{Event: judge.Split | judge.Unreplicated, From: round.from.Add(-2 * failureTimeout), To: to, Nodes: r.ids()})
}

// roundAt returns the index of the round that a time belongs to.
func (r *run) roundAt(at time.Time) (index int) {
	for i, round := range r.rounds {
		if !round.from.After(at) {
			index = i
		}
	}
	return index
}
