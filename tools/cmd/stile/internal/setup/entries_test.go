package setup

import "testing"

var entryCases = []struct{ content, name, text, want string }{
	{"a: 1\nb: 2\n", "a", "a: 3\n", "a: 3\nb: 2\n"},
	{"a: 1", "b", "b: 2\n", "a: 1\nb: 2\n"},
	{"# top\na:\n- 1\n  # inside\n- 2\n\n# of b\nb: 2\n", "a", "", "# top\n\n# of b\nb: 2\n"},
	{"a: 1\r\n'b':\r\n  c: 1\r\n# end\r\n", "b", "b: 2\n", "a: 1\r\nb: 2\n# end\r\n"},
	{"1.0: a\n1: b\n", "1", "", "1.0: a\n"},
	{content: "a: 1\n", name: "a"},
	{content: "{}\n", name: "a", text: "a: 1\n"},
	{content: "{a: 1, b: 2}\n", name: "a"},
	{content: "a: &x 1\nb: *x\n", name: "a"},
	{content: "a: 1\n---\nc: 1\n", name: "b", text: "b: 1\n"},
}

func TestWithEntry(t *testing.T) {
	for _, try := range entryCases {
		got, err := withEntry([]byte(try.content), try.name, try.text)
		if string(got) != try.want || (err != nil) != (try.want == "") {
			t.Errorf("%+q gives %q, %v", try, got, err)
		}
	}
}

func FuzzWithEntry(f *testing.F) {
	for _, try := range entryCases {
		f.Add(try.content)
	}
	f.Fuzz(func(t *testing.T, content string) {
		changed, err := withEntry([]byte(content), "a", "a: new\n")
		if err != nil {
			return
		}
		entries, err := parseEntries(changed)
		ok(t, err)
		if find(entries, "a") < 0 {
			t.Errorf("%q has become %q", content, changed)
		}
	})
}
