package sim

import (
	"reflect"
	"strings"

	"github.com/stile-lock/stile/server/internal/core/history"
)

// entries has the number of entries in each collection of a process, by the type and the field that hold the collection.
// It is taken by reflection, so a new collection is counted without anybody thinking of it.
type entries map[string]int

// entries counts what the member, the lock table and the log of the process keep in memory.
func (p *process) entries() entries {
	c := &counter{entries: entries{}, seen: map[reference]bool{}}
	roots := []any{p.priority, p.quorum, p.admit, p.log, p.wal}
	for _, sh := range p.shards {
		roots = append(roots, sh.admit, &sh.history)
	}
	for _, root := range roots {
		c.visit(reflect.ValueOf(root), "root")
	}
	return c.entries
}

type counter struct {
	entries entries
	seen    map[reference]bool
}

// reference identifies an object. A struct has the address of its first field.
type reference struct {
	to      reflect.Type
	address uintptr
}

// visit counts all that can be reached from the value of a field.
func (c *counter) visit(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Interface:
		c.visit(v.Elem(), field)
	case reflect.Pointer:
		ref := reference{v.Type(), v.Pointer()}
		if v.IsNil() || c.seen[ref] {
			return
		}
		c.seen[ref] = true
		c.entries["objects of the type "+v.Type().String()]++ // these may form a list
		c.visit(v.Elem(), field)
	case reflect.Struct:
		c.visitFields(v)
	case reflect.Map:
		c.entries[field] += v.Len()
		for key, value := range v.Seq2() {
			c.visit(key, field)
			c.visit(value, field)
		}
	case reflect.Slice:
		if !strings.HasPrefix(field, "slab.") { // a slab grows by whole pages, and has the number of its records in n
			c.entries[field] += v.Len()
		}
		c.visitElements(v, field)
	case reflect.Array:
		c.visitElements(v, field)
	case reflect.Int:
		if strings.HasSuffix(field, ".n") { // the length of a collection that manages its own memory
			c.entries[field] += int(v.Int())
		}
	}
}

func (c *counter) visitFields(v reflect.Value) {
	t := v.Type()
	isSimulated := t.PkgPath() == reflect.TypeFor[Sim]().PkgPath() || strings.HasSuffix(t.PkgPath(), "/waltest")
	hasFixedSize := t == reflect.TypeFor[history.Table]()
	// The descriptions of the engine's messages belong to the whole program.
	isShared := strings.HasPrefix(t.PkgPath(), "google.golang.org/protobuf")
	if isSimulated || hasFixedSize || isShared {
		return
	}
	name := t.String()
	for i := range v.NumField() {
		if !isPlain(v.Field(i).Kind()) {
			c.visit(v.Field(i), name+"."+t.Field(i).Name)
		}
	}
}

func (c *counter) visitElements(v reflect.Value, field string) {
	if isPlain(v.Type().Elem().Kind()) {
		return
	}
	for i := range v.Len() {
		c.visit(v.Index(i), field)
	}
}

// isPlain reports whether a value of the kind has nothing to count.
func isPlain(kind reflect.Kind) bool {
	return kind == reflect.Bool || kind == reflect.String || (reflect.Int8 <= kind && kind <= reflect.Float64)
}
