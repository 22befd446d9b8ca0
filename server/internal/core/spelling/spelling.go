// Package spelling reads settings as people type them. It accepts what can mean only one thing.
//
// The modules server and tools each have a copy of this file, and a test in tools compares them.
package spelling

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

var withoutSeparators = strings.NewReplacer("-", "", "_", "")

// Name returns the known name that differs from text only in letter case, dashes and underscores. If there
// is none, it returns text.
func Name(text string, known []string) string {
	for _, name := range known {
		if strings.EqualFold(withoutSeparators.Replace(name), withoutSeparators.Replace(text)) {
			return name
		}
	}
	return text
}

// synonyms are other words for a value. The word of the manual comes first.
var synonyms = [][]string{{"on", "true", "yes", "1"}, {"off", "false", "no", "0"}, {"warn", "warning"}}

// Word returns the choice that text means. If there is none, it returns text.
func Word(text string, choices ...string) string {
	word := strings.ToLower(strings.TrimSpace(text))
	for _, same := range synonyms {
		if slices.Contains(same, word) {
			word = same[0]
		}
	}
	if word != "" && slices.Contains(choices, word) {
		return word
	}
	return text
}

// IsOn reports whether text turns a switch on.
func IsOn(text string) bool { return Word(text, "on") == "on" }

// Switch is a [kong.BoolMapper].
type Switch struct{}

// IsBool tells the parser that the flag needs no value.
func (Switch) IsBool() bool { return true }

// Decode implements [kong.Mapper].
func (Switch) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	word := "on"
	if ctx.Scan.Peek().Type == kong.FlagValueToken {
		word = Word(fmt.Sprint(ctx.Scan.Pop().Value), "on", "off")
	}
	if word != "on" && word != "off" {
		return fmt.Errorf("%q is neither true nor false: write one of these words", word)
	}
	target.SetBool(word == "on")
	return nil
}

const day = 24 * time.Hour

// units lack M, which can be a minute or a month.
var units = map[time.Duration]*regexp.Regexp{
	time.Millisecond: regexp.MustCompile(`^(?i:ms|msecs?|milliseconds?)$`),
	time.Second:      regexp.MustCompile(`^(?i:s|secs?|seconds?)$`),
	time.Minute:      regexp.MustCompile(`^(m|(?i:mins?|minutes?))$`),
	time.Hour:        regexp.MustCompile(`^(?i:h|hrs?|hours?)$`),
	day:              regexp.MustCompile(`^(?i:d|days?)$`),
}

var (
	durationPart = regexp.MustCompile(`^(\d+(?:\.\d{1,6})?)[\s\p{Zs}]*([A-Za-z]+)[\s\p{Zs}]*`)
	errDuration  = errors.New("not a duration")
)

// Duration is [time.ParseDuration], and also reads spaces, capitals, words for the units, and days of 24 hours.
func Duration(text string) (time.Duration, error) {
	rest := strings.TrimSpace(text)
	sum, err := time.ParseDuration(rest)
	if err == nil || rest == "" {
		return sum, err
	}
	for rest != "" {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil {
			return 0, errDuration
		}
		d, ok := durationOf(part[1], part[2])
		if !ok || d > math.MaxInt64-sum {
			return 0, errDuration
		}
		sum += d
		rest = rest[len(part[0]):]
	}
	return sum, nil
}

// durationOf computes with integers, so that the result is exact. It reports false for an unknown unit or an overflow.
func durationOf(number, unit string) (time.Duration, bool) {
	milliseconds, err := time.ParseDuration(number + "ms")
	for length, names := range units {
		if names.MatchString(unit) {
			factor := length / time.Millisecond
			return milliseconds * factor, err == nil && milliseconds <= math.MaxInt64/factor
		}
	}
	return 0, false
}
