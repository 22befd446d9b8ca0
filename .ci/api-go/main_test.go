package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	declarations = `
type Status struct { Term int; Peer Peer }
func (Status) String() string { return "" }
type Peer struct { ID string }
type Table interface { Len() int }
`
	aliases = `
import "` + repository + `client/internal/moved"
type (
	Status = moved.Status
	Peer   = moved.Peer
	Table  = moved.Table
)
`
	user = `
import "` + repository + `client/node"
func Show(node.Status, []node.Peer) {}
`
)

// checkout writes the module client with these sources of the packages node and internal/moved.
func checkout(t *testing.T, node, moved string) string {
	t.Helper()
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":                  {Data: []byte("module " + repository + "client\ngo 1.27.0\n")},
		"admin/admin.go":          {Data: []byte("package admin\n" + user)},
		"node/node.go":            {Data: []byte("package node\n" + node)},
		"internal/moved/moved.go": {Data: []byte("package moved\n" + moved)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestTypesBehindAliases(t *testing.T) {
	releases := map[string]string{
		"before the move": checkout(t, declarations, ""),
		"after the move":  checkout(t, aliases, declarations),
	}
	for _, c := range []struct{ name, from, to, want string }{
		{"no change", "", "", ""},
		{"a new field", "Term int;", "Term, Index int;", ""},
		{"a removed field", "Term int;", "", "Status.Term: removed"},
		{"a changed field", "ID string", "ID int", "Peer.ID: changed from string to int"},
		{"a changed method", "String()", "String(int)", "Status.String: changed from func() string to func(int) string"},
		{"a new method of an interface", "Len() int", "Len() int; Cap() int", "Table.Cap: added"},
	} {
		today := checkout(t, aliases, strings.Replace(declarations, c.from, c.to, 1))
		for when, release := range releases {
			t.Run(c.name+" "+when, func(t *testing.T) {
				found, err := breaks(release, today)
				if err != nil {
					t.Fatal(err)
				}
				got := strings.Join(found, "\n")
				if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		}
	}
}

func TestRemovedAlias(t *testing.T) {
	without := strings.Replace(aliases, "Table  = moved.Table", "", 1)
	found, err := breaks(checkout(t, aliases, declarations), checkout(t, without, declarations))
	if err != nil || len(found) != 1 || found[0] != "client/node.Table: removed" {
		t.Errorf("got %q, error %v", found, err)
	}
}

func TestInternalTypeInAResult(t *testing.T) {
	node := "import \"" + repository + "client/internal/moved\"\ntype Status int\ntype Peer int\nfunc Table() moved.Table { return nil }"
	without := strings.Replace(declarations, "Len() int", "", 1)
	found, err := breaks(checkout(t, node, declarations), checkout(t, node, without))
	if err != nil || len(found) != 1 || !strings.HasSuffix(found[0], "Table.Len: removed") {
		t.Errorf("got %q, error %v", found, err)
	}
}

// A method has the name that a changelog would give it, and only the documented packages have to stay.
func TestOnlyDocumentedPackagesCount(t *testing.T) {
	server := func(source string) string {
		dir := t.TempDir()
		err := os.CopyFS(dir, fstest.MapFS{
			"go.mod":            {Data: []byte("module " + repository + "server\ngo 1.27.0\n")},
			"stiletest/node.go": {Data: []byte("package stiletest\n" + source)},
			"buildinfo/node.go": {Data: []byte("package buildinfo\n" + source)},
		})
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	found, err := breaks(server("type Node struct{}\nfunc (*Node) Stop() {}"), server("type Node struct{}"))
	if err != nil || len(found) != 1 || found[0] != "server/stiletest.Node.Stop: removed" {
		t.Errorf("got %q, error %v", found, err)
	}
}

func TestANarrowerInterfaceIsOneBreak(t *testing.T) {
	const types = "type Status int\ntype Peer int\n"
	found, err := breaks(checkout(t, types+"type Guard any", ""), checkout(t, types+"type Guard interface{ Do() }", ""))
	if err != nil || len(found) == 0 {
		t.Fatalf("got %q, error %v", found, err)
	}
	for _, finding := range found {
		if !strings.HasPrefix(finding, "client/node.Guard") {
			t.Errorf("%q does not name the interface", finding)
		}
	}
}
