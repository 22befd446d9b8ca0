package jsonescape

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"
)

func FuzzEscapedJSONIsPrintableAndMeansTheSame(f *testing.F) {
	f.Add("é\x7f\u009b2J\u202e\U000e0041\\🔒")
	f.Add("\\\u202e")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "?")
		var out bytes.Buffer
		err := json.NewEncoder(Writer{To: &out}).Encode(text)
		if err != nil {
			t.Fatal(err)
		}
		line := bytes.TrimSuffix(out.Bytes(), []byte("\n"))
		if bytes.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%+q has an invisible character", line)
		}
		var back string
		err = json.Unmarshal(line, &back)
		if err != nil || back != text {
			t.Errorf("%+q is read as %+q: %v", line, back, err)
		}
	})
}
