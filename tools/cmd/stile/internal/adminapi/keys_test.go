package adminapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode"
)

func TestTheErrorForAMalformedPageIsPrintable(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{\"keys\":[{\"key\":\"a\",\"token_text\":\"\u009b2J\u202e\x7f\"}]}")
	}))
	defer server.Close()
	_, err := new(Client).Keys(t.Context(), server.URL, Query{Limit: 1})
	if err == nil || !strings.Contains(err.Error(), "not the response of a node") {
		t.Fatalf("a malformed page gives the error %v", err)
	}
	if strings.ContainsFunc(err.Error(), func(r rune) bool { return !unicode.IsPrint(r) }) {
		t.Errorf("the error %+q has an invisible character", err)
	}
}
