//go:build linux

package faults

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// nodeStatus is what the test needs of /status, beyond rig.Status.
type nodeStatus struct {
	Cluster struct {
		InSync []int `json:"in_sync"`
	}
}

// readStatus asks the active node, and records which standbys are in sync.
func (r *run) readStatus(active int) (status nodeStatus, err error) {
	asked := time.Now()
	err = r.get(active, "/status", &status)
	if err != nil || r.Mode != judge.Sync || len(status.Cluster.InSync) == 0 {
		return status, err
	}
	nodes := []int{active}
	for _, peer := range status.Cluster.InSync {
		nodes = append(nodes, peer+1) // the nodes count from 0
	}
	r.happened(judge.InSync, asked, nodes...)
	return status, nil
}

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
