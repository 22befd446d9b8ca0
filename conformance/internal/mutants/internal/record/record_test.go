package record

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestUpdate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fails.txt")
	update := func(ids map[string][]string, partial bool, want string) string {
		t.Helper()
		if err := Update(file, ids, partial); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(file)
		if err != nil || string(got) != head+want {
			t.Fatalf("the file is %q, want %q; %v", got, head+want, err)
		}
		return string(got)
	}
	update(map[string][]string{"lifo": {"S-2", "S-1?"}, "late": {"S-3"}, "exact": nil}, false, "late S-3\nlifo S-1? S-2\n")
	text := update(map[string][]string{"late": nil, "li": {"S-4"}}, true, "li S-4\nlifo S-1? S-2\n")
	update(map[string][]string{"late": {"S-3"}}, false, "late S-3\n")

	fails, sometimes := Complete(text, "lifo", []string{"S-9"}, nil)
	if !slices.Equal(fails, []string{"S-9", "S-2"}) || !slices.Equal(sometimes, []string{"S-1"}) {
		t.Errorf("lifo fails %v, and sometimes %v", fails, sometimes)
	}
	if fails, sometimes := Complete(text, "new", []string{"S-9"}, nil); len(fails) != 1 || sometimes != nil {
		t.Errorf("a mutant without a line fails %v, and sometimes %v", fails, sometimes)
	}
}
