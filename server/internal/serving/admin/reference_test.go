package admin

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/storage/audit"
)

const referencePage = "../../../../docs/admin-api.md"

// subject is the code that a section of the reference describes.
type subject struct {
	value any      // a value of the JSON type, if that type has a name
	funcs []string // the functions that read the request and write the response
}

// commonSection describes every function that no other section names, so that a new handler can't go unnoticed.
const commonSection = "Errors"

var referenceRoutes = map[string]subject{
	"GET /healthz":            {nil, []string{"healthz"}},
	"GET /readyz":             {nil, []string{"probe"}},
	"GET /active":             {nil, []string{"probe"}},
	"GET /status":             {status{}, []string{"status"}},
	"GET /overview":           {overview{}, []string{"overview"}},
	"GET /keys":               {listing{}, []string{"keys", "queryOf"}},
	"GET /history":            {nil, []string{"history"}},
	"GET /accounts":           {nil, []string{"quotas", "accountInQuery"}},
	"GET /old-secrets":        {oldSecrets{}, []string{"listOldSecrets", "accountInQuery"}},
	"GET /metrics":            {},
	"GET /debug/pprof/":       {nil, []string{"serveProfile", "recordProfile"}},
	"POST /break":             {broken{}, []string{"breakLock", "readBreak"}},
	"POST /soft-break":        {broken{}, []string{"breakLock", "readBreak"}},
	"POST /handoff":           {nil, []string{"handOff"}},
	"POST /old-secrets/close": {oldSecrets{}, []string{"closeOldSecrets", "accountInQuery"}},
}

var referenceObjects = map[reflect.Type]string{
	reflect.TypeFor[state]():               "Node state",
	reflect.TypeFor[counts]():              "Counters",
	reflect.TypeFor[contract.Status]():     "Cluster state",
	reflect.TypeFor[contract.PeerStatus](): "Peer",
	reflect.TypeFor[change]():              "Change",
	reflect.TypeFor[entry]():               "Held key",
	reflect.TypeFor[grant]():               "Grant",
	reflect.TypeFor[waiter]():              "Waiter",
	reflect.TypeFor[client]():              "Client",
	reflect.TypeFor[audit.Line]():          "History entry",
	reflect.TypeFor[accountState]():        "Account",
	reflect.TypeFor[oldSecretUse]():        "Connection",
}

// A ServeMux can't list its routes, and handlers declare parameters and some JSON types in place. So these
// patterns find them in the source. If a pattern stops matching, the page has too much, and the test fails.
var (
	routeInCode      = regexp.MustCompile(`mux\.Handle(?:Func)?\("([^"]+)", (?:s\.(scoped|unscoped)\(s\.(\w+))?`)
	parametersInCode = regexp.MustCompile(`known := \[\]string\{.*|switch name \{\s*case .*|(?:values\[|FormValue\(|(?:Query\(\)|values)\.(?:Get|Has)\()"\w+"`)
	bodyInCode       = regexp.MustCompile(`var \w+ struct \{[^}]*\}`)
	fieldInCode      = regexp.MustCompile(`(?:json:|StatusOK, map\[string\]\S+\{)"(\w+)`)
	errorInCode      = regexp.MustCompile(`http\.Status(\w+), (?:struct \{[^}]*\}\{failure\{)?"([\w-]+)"`)
	wordInCode       = regexp.MustCompile(`"(\w+)"`)

	routeOnPage   = regexp.MustCompile("(?m)^\\| \\[`([^`]+)`\\]\\S+ \\| ([^|]+) \\|")
	headingOnPage = regexp.MustCompile(`(?m)^### (.+)`)
	nameOnPage    = regexp.MustCompile("`([^`]+)`")
	sameAsOnPage  = regexp.MustCompile("(?m)^The (.+) are the same as for \\[`([^`]+)`\\]")
)

func TestReferenceRoutes(t *testing.T) {
	page := textOfFile(t, referencePage)
	handler := strings.ReplaceAll(functionSources(t)["handler"], `"+softBreakPath`, softBreakPath+`"`)
	permissions := map[string]string{"": "none", "reader": "read", "changer": "admin", "profiler": "admin"}
	var served, listed []string
	for _, m := range routeInCode.FindAllStringSubmatch(handler, -1) {
		permission := permissions[m[3]]
		if m[2] == "scoped" {
			permission += " or account"
		}
		served = append(served, m[1]+": "+permission)
	}
	if n := strings.Count(handler, "mux.Handle"); n != len(served) {
		t.Errorf("routeInCode matches %d of %d routes", len(served), n)
	}
	for _, m := range routeOnPage.FindAllStringSubmatch(page, -1) {
		listed = append(listed, m[1]+": "+m[2])
	}
	compareNames(t, "route", listed, served)

	routes := firstGroups(routeInCode, handler)
	for _, route := range routes {
		if _, ok := referenceRoutes[route]; !ok {
			t.Errorf("referenceRoutes lacks %s", route)
		}
	}
	compareNames(t, "section", firstGroups(headingOnPage, page), slices.AppendSeq(routes, maps.Values(referenceObjects)))
}

func TestReferenceRequests(t *testing.T) {
	page, sources := textOfFile(t, referencePage), functionSources(t)
	others := maps.Clone(sources)
	delete(others, "eventOf") // it only changes the types of fields of the overview
	for _, s := range referenceRoutes {
		for _, name := range s.funcs {
			delete(others, name)
		}
	}
	subjects := maps.Clone(referenceRoutes)
	subjects[commonSection] = subject{failure{}, slices.Collect(maps.Keys(others))}

	for heading, s := range subjects {
		code := ""
		for _, name := range s.funcs {
			if sources[name] == "" {
				t.Errorf("%s: there is no function %s", heading, name)
			}
			code += sources[name]
		}
		fields := firstGroups(fieldInCode, bodyInCode.ReplaceAllString(code, ""))
		if s.value != nil {
			fields = append(fields, jsonNames(t, reflect.TypeOf(s.value))...)
		}
		for table, inCode := range map[string][]string{
			"parameter":        firstGroups(wordInCode, parametersInCode.FindAllString(code, -1)...),
			"request field":    firstGroups(fieldInCode, bodyInCode.FindAllString(code, -1)...),
			"field":            fields,
			"status and error": errorsIn(code),
		} {
			compareNames(t, heading+": "+table, firstColumn(page, heading, table), inCode)
		}
	}
}

func TestReferenceObjects(t *testing.T) {
	page := textOfFile(t, referencePage)
	for typ, heading := range referenceObjects {
		compareNames(t, heading+": field", firstColumn(page, heading, "field"), jsonNames(t, typ))
	}
}

func compareNames(t *testing.T, what string, onPage, inCode []string) {
	t.Helper()
	for _, name := range inCode {
		if !slices.Contains(onPage, name) {
			t.Errorf("%s %q is in the code, but not in %s", what, name, referencePage)
		}
	}
	for _, name := range onPage {
		if !slices.Contains(inCode, name) {
			t.Errorf("%s %q is in %s, but not in the code", what, name, referencePage)
		}
	}
}

// wordsForTables has the word by which a section says that it shares a table with another route.
var wordsForTables = map[string]string{
	"parameter":        "parameter",
	"request field":    "request",
	"field":            "response",
	"status and error": "errors",
}

// firstColumn returns the names in the table of a section whose first column has this title. It follows a
// sentence like "The errors are the same as for [`GET /accounts`]".
func firstColumn(page, heading, title string) (names []string) {
	_, section, _ := strings.Cut(page, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	sameAs := sameAsOnPage.FindStringSubmatch(section)
	if sameAs != nil && strings.Contains(sameAs[1], wordsForTables[title]) {
		return firstColumn(page, sameAs[2], title)
	}
	_, table, _ := strings.Cut(section, "\n| "+title+" |")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.Lines(table) {
		cell, _, _ := strings.Cut(row, " |")
		names = append(names, firstGroups(nameOnPage, cell)...)
	}
	return names
}

// jsonNames returns the fields of a struct, except those of an embedded struct that has its own section.
// Every nested struct must have a section.
func jsonNames(t *testing.T, typ reflect.Type) (names []string) {
	t.Helper()
	for _, f := range reflect.VisibleFields(typ) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		inherited := len(f.Index) > 1 && referenceObjects[typ.Field(f.Index[0]).Type] != ""
		if f.Anonymous || !f.IsExported() || name == "-" || inherited {
			continue
		}
		names = append(names, name)
		inner := f.Type
		for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, inner.Kind()) {
			inner = inner.Elem()
		}
		isObject := inner.Kind() == reflect.Struct && inner != reflect.TypeFor[time.Time]()
		if isObject && referenceObjects[inner] == "" {
			t.Errorf("referenceObjects lacks %v, the type of the field %s", inner, name)
		}
	}
	return names
}

// errorsIn returns the failures with which the code responds, like "404 not-held".
func errorsIn(code string) (all []string) {
	numbers := map[string]string{}
	for n := 400; n < 600; n++ {
		numbers[strings.ReplaceAll(http.StatusText(n), " ", "")] = strconv.Itoa(n)
	}
	for _, m := range errorInCode.FindAllStringSubmatch(code, -1) {
		all = append(all, numbers[m[1]]+" "+m[2])
	}
	return all
}

// functionSources returns the text of this package's functions by name. Methods with the same name are joined.
func functionSources(t *testing.T) map[string]string {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text := textOfFile(t, path)
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				sources[f.Name.Name] += text[f.Pos()-file.FileStart:f.End()-file.FileStart] + "\n"
			}
		}
	}
	return sources
}

func firstGroups(pattern *regexp.Regexp, texts ...string) (groups []string) {
	for _, m := range pattern.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
		groups = append(groups, m[1])
	}
	return groups
}

func textOfFile(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}
