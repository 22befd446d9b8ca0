//go:build linux

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// TestFindsABuildWithoutFsync shows that the power cuts bite. The nodes come back as a new and healthy
// cluster, so only the callers can tell that locks are missing.
func TestFindsABuildWithoutFsync(t *testing.T) {
	t.Parallel()
	p := newPlan(t)
	p.Seed = *firstSeed
	p.Faults = []string{"power-cut-all"}
	p.Testees = nil
	p.Stiled = build(t, "server/cmd/stiled", append(builtAsTheTest(), "-overlay", withoutFsync(t))...)

	for _, l := range layouts {
		if !slices.Contains([]string{"sync", "quorum", "quorum-ext4", "quorum-xfs"}, l.Name) {
			continue
		}
		t.Run(l.Name, func(t *testing.T) {
			t.Parallel()
			p := p
			p.layout = l
			if !findsLoss(t, p) {
				t.Error("the test has not noticed that a power cut lost the locks")
			}
		})
	}
}

// findsLoss reports whether a run notices what the power cut has lost. The model keeps nothing that was
// not synced. The kernel writes files back by itself after some seconds, so on a slow machine ext4 and xfs
// may keep a part, with which a node refuses to start, or by chance all locks.
func findsLoss(t *testing.T, p plan) bool {
	t.Helper()
	attempts := 3
	if p.Disk == disk.Model {
		attempts = 1
	}
	for range attempts {
		p.Dir = t.TempDir()
		output, passed := isolate(t, p)
		t.Logf("the test says of a node without fsync:\n%s", strings.ReplaceAll(output, "--- FAIL", "--- found"))
		lost := strings.Contains(output, findingMark+string(judge.WrongLook))
		refused := p.Disk != disk.Model && strings.Contains(output, findingMark+string(judge.NodeFailed))
		afterCut := strings.Contains(output, "have lost power")
		if !passed && afterCut && (lost || refused) {
			return true
		}
	}
	return false
}

// withoutFsync returns an overlay for go build that takes every call of Sync and Fdatasync out of the server.
func withoutFsync(t *testing.T) string {
	t.Helper()
	call := regexp.MustCompile(`([\w.]+)\.Sync\(\)`)
	systemCall := regexp.MustCompile(`(\w+\.Fdatasync)\(`)
	server, err := filepath.Abs("../../../server")
	ok(t, err)
	dir := t.TempDir()
	replaced := map[string]string{}
	ok(t, filepath.WalkDir(server, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		changed := call.ReplaceAll(source, []byte("func(any) error { return nil }($1)"))
		changed = systemCall.ReplaceAll(changed, []byte("func(any, int) error { return nil }($1, "))
		if bytes.Equal(changed, source) {
			return nil
		}
		replaced[path] = filepath.Join(dir, fmt.Sprint(len(replaced), ".go"))
		return os.WriteFile(replaced[path], changed, 0o600)
	}))

	text, err := json.Marshal(map[string]any{"Replace": replaced})
	ok(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	ok(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}
