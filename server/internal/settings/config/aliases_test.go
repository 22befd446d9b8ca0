package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// valuesOf reads a file, and returns its settings in the format of their flags.
func valuesOf(text string) (map[string]string, error) {
	f, err := readYAML(strings.NewReader(text))
	values := map[string]string{}
	for name, node := range f.settings {
		values[name] = yamlValue(&node)
	}
	return values, err
}

// aliasSamples has files with aliases, each with the same file written out.
var aliasSamples = map[string]string{
	"listen: &me a:1\nadvertise: *me":                       "listen: a:1\nadvertise: a:1",
	"listen: &me a:1\npeers: [*me, b:1]":                    "listen: a:1\npeers: [a:1, b:1]",
	"peers: &all [&me a:1, b:1]\naudit-prefixes: *all":      "peers: [a:1, b:1]\naudit-prefixes: [a:1, b:1]",
	"listen: &me a:1\npeers: &all [*me]\nhttp: *all":        "listen: a:1\npeers: [a:1]\nhttp: [a:1]",
	"state-dir: &state-dir admin\n*state-dir : off":         "state-dir: admin\nadmin: off",
	"listen: &a a:1\nadmin: &a b:1\nhttp: *a":               "listen: a:1\nadmin: b:1\nhttp: b:1",
	"<<: {listen: &me a:1, admin: b:1}\nadmin: *me":         "listen: a:1\nadmin: a:1",
	"<<: [&a {admin: a:1}, {admin: b:1, http: c:1}, *a]":    "admin: a:1\nhttp: c:1",
	"<<: [&a {admin: a:1}, {<<: *a, http: c:1}]\nhttp: d:1": "admin: a:1\nhttp: d:1",
	"listen: a:1\n<<: [{}, {listen: b:1}]":                  "listen: a:1",
	"---\n# no settings\n":                                  "# no settings",
}

func TestAliasStandsForItsValue(t *testing.T) {
	for written, meant := range aliasSamples {
		got, err := valuesOf(written)
		want, _ := valuesOf(meant)
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%q gives %v and the error %v, want %v", written, got, err, want)
		}
	}
	clean(t)
	const text = "listen: &me 127.0.0.1:1\nadvertise: *me\npeers: [*me, 127.0.0.1:2, 127.0.0.1:3]\n" +
		"max-waiters: &8 7\nmax-connections: *8\n"
	c := parse(t, "--config", file(t, text))
	if c.Advertise != "127.0.0.1:1" || c.Self != 0 || c.MaxConnections != 7 || len(c.Warnings) > 0 {
		t.Errorf("the settings are %+v", c)
	}
}

// Written out, this file would have 10^100 settings.
func TestDeepMergesAreRefused(t *testing.T) {
	var text strings.Builder
	text.WriteString("<<:\n- &m0 {admin: a:1}\n")
	for i := range 100 {
		fmt.Fprintf(&text, "- &m%d {<<: [%s]}\n", i+1, strings.Repeat(fmt.Sprintf("*m%d, ", i), 10))
	}
	clean(t)
	refused(t, []string{"--config", file(t, text.String())}, "line 8: with its aliases written out")
}

// An error names the line of the alias, because the value is right where it is written.
func TestWrongAliases(t *testing.T) {
	clean(t)
	repeated := "listen: &me " + strings.Repeat("a", 1<<16) + "\npeers: [" + strings.Repeat("*me, ", 300) + "]"
	for text, want := range map[string]string{
		"listen: &me 127.0.0.1:1\nmax-lease: *me":                 `but got "127.0.0.1:1"`,
		"peers: &all [127.0.0.1:1]\nlisten: *all":                 `line 2: "listen" takes a single value`,
		"audit-prefixes: &all [a]\npeers:\n- *all\n- 127.0.0.1:1": `line 3: "peers" takes an address in each line`,
		"peers: &all [127.0.0.1:1, *all]":                         "line 1: the alias *all is inside its own value",
		"state-dir: &name lisen\n*name : 127.0.0.1:1":             `line 2: there is no setting "lisen"`,
		"listen: &name listen\n*name : 127.0.0.1:1":               `line 2: "listen" is in line 1 already`,
		"listen: &me 127.0.0.1:1\npeers: *me #0, 127.0.0.1:2#1":   "these peers would be ignored",
		"listen: &me 127.0.0.1:1\n<<: *me":                        "after <<, write an alias like *defaults",
		"\n<<: {lisen: 127.0.0.1:1}":                              `line 2: there is no setting "lisen"`,
		"&all {<<: *all}":                                         "line 1: the alias *all is inside its own value",
		"&all {*all : 1}":                                         "line 1: the alias *all is inside its own value",
		"\nlisten: {{ address }}":                                 "line 2: a name can't have braces",
		"~: &me a:1\nlisten: *me":                                 `line 1: there is no setting "~"`,
		"advertise: *me\nlisten: &me 127.0.0.1:1":                 "unknown anchor 'me'",
		repeated: "line 2: with its aliases written out",
	} {
		refused(t, []string{"--config", file(t, text)}, want)
	}
	refused(t, []string{"--config", file(t, "listen: &me 127.0.0.1:5625\npeers:\n- *me #3\n- 127.0.0.2:5625\n")}, `line 3: "#3" is a comment`)
}

func FuzzSettingsFile(f *testing.F) {
	for text := range aliasSamples {
		f.Add(text)
	}
	f.Add("&all {<<: [*all, *all], peers: &list [*list, *all]}")
	f.Fuzz(func(t *testing.T, text string) {
		read, err := readYAML(strings.NewReader(text))
		if err != nil {
			return
		}
		for name, node := range read.settings {
			if node.Alias != nil || node.Line == 0 {
				t.Errorf("%q is still an alias, or has no line", name)
			}
			for _, item := range node.Content {
				if node.Kind == yaml.SequenceNode && item.Alias != nil {
					t.Errorf("the list of %q still has an alias", name)
				}
			}
		}
	})
}
