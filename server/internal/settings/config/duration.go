package config

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/core/spelling"
)

// readDuration is a kong.MapperFunc whose errors explain the format of durations.
func readDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var s string
	if err := ctx.Scan.PopValueInto("duration", &s); err != nil {
		return err
	}
	d, err := spelling.Duration(s)
	if err != nil {
		return fmt.Errorf("expected duration but got %q: %s", s, durationLike(s))
	}
	target.SetInt(int64(d))
	return nil
}

// durationLike explains how to write an invalid duration correctly.
func durationLike(s string) string {
	if _, err := strconv.ParseFloat(s, 64); err == nil {
		return "it has no unit: " + s + "s are seconds; others are ms, m and h, as in 1h30m"
	}
	if strings.HasSuffix(s, "M") {
		return "M can be a minute or a month: write m for minutes"
	}
	return "want a number and a unit, as in 500ms, 30s, 5m or 1h30m"
}
