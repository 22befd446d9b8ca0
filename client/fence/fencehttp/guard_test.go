package fencehttp_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stile-lock/stile/client/fence"
	"github.com/stile-lock/stile/client/fence/fencehttp"
)

type embedsGuard struct{ fencehttp.Guard }

func wrapWith(guard fencehttp.Guard) http.Handler {
	return fencehttp.Middleware{Guard: guard, Key: onlyKey}.Wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

func statusOfToken(h http.Handler, token string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/", nil)
	r.Header.Set(fencehttp.Header, token+" k")
	h.ServeHTTP(w, r)
	return w.Code
}

func TestEmbeddedGuard(t *testing.T) {
	late := new(embedsGuard)
	handlers := map[string]http.Handler{
		"a struct":       wrapWith(embedsGuard{new(fence.Guard)}),
		"a pointer":      wrapWith(&embedsGuard{new(fence.Guard)}),
		"embedded twice": wrapWith(struct{ *embedsGuard }{&embedsGuard{new(fence.Guard)}}),
		"wrapped twice":  wrapWith(embedsGuard{embedsGuard{new(fence.Guard)}}),
		"set after Wrap": wrapWith(late),
	}
	late.Guard = new(fence.Guard)
	for name, h := range handlers {
		fresh := statusOfToken(h, "2")
		stale := statusOfToken(h, "1")
		if fresh != http.StatusOK || stale != http.StatusConflict {
			t.Errorf("%s: a fresh token gets %d, and a stale one %d", name, fresh, stale)
		}
	}
}

// A request must not pass unchecked because the embedded field is no guard.
func TestEmbeddedGuardIsMissing(t *testing.T) {
	for _, guard := range []embedsGuard{{}, {"text"}} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%v: no panic", guard)
				}
			}()
			statusOfToken(wrapWith(guard), "1")
		}()
	}
}
