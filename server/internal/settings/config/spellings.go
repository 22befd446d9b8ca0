package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/core/spelling"
)

// readText is a kong.MapperFunc that gives a choice the spelling of the manual. Other texts, such as paths, stay as they are.
func readText(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	err := ctx.Scan.PopValueInto("string", &text)
	target.SetString(spelling.Word(text, ctx.Value.EnumSlice()...))
	return err
}

// respell gives the settings the names of the manual.
func (f yamlFile) respell(names []string) error {
	typedAs := map[string]string{}
	for _, typed := range slices.Sorted(maps.Keys(f.settings)) {
		name := spelling.Name(typed, names)
		if typedAs[name] != "" {
			return fmt.Errorf("%s, line %d: %q and %q are one setting: remove one of them", f.name, f.settings[typed].Line, typed, typedAs[name])
		}
		typedAs[name] = typed
	}
	for name, typed := range typedAs {
		value := f.settings[typed]
		delete(f.settings, typed)
		f.settings[name] = value
	}
	return nil
}
