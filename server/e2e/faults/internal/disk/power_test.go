package disk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func create(c *cache, dir *file, name, data string) *file {
	f := &file{}
	c.move(move{file: f, to: dir, toName: name})
	f.write(write{data: []byte(data)})
	return f
}

func list(dir *file) string {
	var entries []string
	for _, name := range names(dir.entries) {
		entries = append(entries, fmt.Sprintf("%s=%s", name, dir.entries[name].data))
	}
	return strings.Join(entries, " ")
}

func TestPowerCut(t *testing.T) {
	c := &cache{root: newDirectory()}
	both := create(c, c.root, "both", "old")
	removed := create(c, c.root, "removed", "x")
	create(c, c.root, "name", "x")
	c.sync(both)
	c.sync(removed)
	c.sync(c.root)
	c.sync(create(c, c.root, "data", "x"))
	c.move(move{file: removed, from: c.root, fromName: "removed"})
	both.write(write{offset: 3, data: []byte("new")})

	for loss, want := range map[Loss]string{
		Everything: "both=old name= removed=x",
		Data:       "both=old data=x name=",
		Names:      "both=oldnew name=x removed=x",
	} {
		got := list(c.afterPowerCut(loss, nil).root)
		if got != want {
			t.Errorf("after a loss of %s: got %q, want %q", loss, got, want)
		}
	}
}

func TestRenameIsAtomic(t *testing.T) {
	c := &cache{root: newDirectory()}
	sub := newDirectory()
	c.move(move{file: sub, to: c.root, toName: "sub"})
	f := create(c, c.root, "old", "x")
	c.sync(f)
	c.move(move{file: f, from: c.root, fromName: "old", to: sub, toName: "new"})
	c.sync(sub)

	root := c.afterPowerCut(Everything, nil).root
	if list(root) != "sub=" || list(root.entries["sub"]) != "new=x" {
		t.Errorf("the root has %q", list(root))
	}
}

func TestSomeSectorsAreLost(t *testing.T) {
	c := &cache{root: newDirectory()}
	f := create(c, c.root, "log", "synced")
	c.sync(f)
	c.sync(c.root)
	f.write(write{offset: len(f.data), data: bytes.Repeat([]byte("x"), 40*sector)})

	data := c.afterPowerCut(Some, rand.New(rand.NewPCG(1, 1))).root.entries["log"].data
	lost := bytes.Count(data[sector:], []byte{0})
	if !bytes.HasPrefix(data, []byte("synced")) || lost == 0 || lost%sector != 0 || !bytes.Contains(data, []byte("x")) {
		t.Errorf("%d of %d bytes are lost, and the file begins with %q", lost, len(data), data[:6])
	}
}
