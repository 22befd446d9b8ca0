package httplocks_test

import (
	"fmt"
	"testing"

	"github.com/stile-lock/stile/protocol"
)

func TestWhatLibrariesSend(t *testing.T) {
	part := func(name, value string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n"
	}
	run(t, func(w *world) {
		for key, request := range map[string]string{
			"https://a//../b?c+d": "POST /v1/locks?key=https%3A%2F%2Fa%2F%2F..%2Fb%3Fc%2Bd&lease=7",
			"slash":               "POST /v1/locks/?key=slash&lease=7",
			"twice":               "POST /v1/locks/twice?key=twice&lease=7",
			"form":                "POST /v1/locks\nContent-Type: application/x-www-form-urlencoded\n\nkey=form&lease=7",
			"null":                "POST /v1/locks\nContent-Type: application/json\n\n" + `{"key":"null","lease":7,"wait":null,"value":null,"token":null}`,
			"parts":               "POST /v1/locks\nContent-Type: multipart/form-data; boundary=b\n\n" + part("key", "parts") + part("lease", "7") + "--b--\r\n",
		} {
			w.send(request).want("200", `"lease":7,`, fmt.Sprintf(`"key":%q`, key))
			if _, held := w.node.Key([]byte(key), 0); !held {
				t.Errorf("%s has not locked %q", request, key)
			}
		}
		w.send("HEAD /v1/locks/form").want("200 application/json")
		w.send("HEAD /v1/openapi.json").want("200 application/json")
		w.send("POST /v1/locks?key=form").want("409", `"key":"form"`)
		w.send("GET /v1/locks?key=%FF").want("200", `{"holder":null,"key_hex":"ff"}`)
		w.secret = "sesame"
		w.send("GET /v1/locks?key=form").want("401", `"key":"form"`)
	})
}

func TestInvisibleCharactersAreEscaped(t *testing.T) {
	run(t, func(w *world) {
		const sent, shown = "%C3%A9%C2%9B%E2%80%AE", `"é\u009b\u202e"`
		w.send("POST /v1/locks?key="+sent+"&value="+sent+"&name="+sent).want("200", `"key":`+shown)
		w.send("POST /v1/locks?key="+sent).want("409", `"key":`+shown, `"value":`+shown, `"by":`+shown)
	})
}

func TestTheHealthRoute(t *testing.T) {
	run(t, func(w *world) {
		w.crowded = true
		w.send("GET /readyz\nHost: balancer.example").want("200", `{"ready":true}`)
		w.secret = "sesame"
		w.send("HEAD /readyz").want("200")
		w.unready = protocol.CodeStopping
		w.send("GET /readyz").want("503", "stopping")
	})
}

func TestTheNameOfACaller(t *testing.T) {
	run(t, func(w *world) {
		for i, test := range []struct{ request, want string }{
			// The first seven come from trusted proxies.
			{"?name=backup@db1:417\nX-Forwarded-For: 203.0.113.5", "backup@db1:417"},
			{"\nX-Forwarded-For: 203.0.113.5", "http@203.0.113.5"},
			{"\nX-Forwarded-For: 198.51.100.1, 203.0.113.5:4711, 10.0.0.9", "http@203.0.113.5"},
			{"\nX-Forwarded-For: 198.51.100.1\nX-Forwarded-For: [2001:db8::1]", "http@2001:db8::1"},
			{"\nX-Forwarded-For: 198.51.100.1, unknown", "http@192.0.2.5"},
			{"\nX-Forwarded-For: 10.0.0.8, 10.0.0.9", "http@10.0.0.8"},
			{"", "http@192.0.2.7"},
			{"\nX-Forwarded-For: 203.0.113.5", "http@192.0.2.8"},
		} {
			key := fmt.Sprint("k", i)
			w.send("POST /v1/locks/" + key + test.request).want("200")
			if k, _ := w.node.Key([]byte(key), 0); k.Holder.Name != test.want {
				t.Errorf("%q: the holder is %q, want %q", test.request, k.Holder.Name, test.want)
			}
		}
	}, "--http-trusted-proxies=192.0.2.0/29,10.0.0.0/8")
}

func TestHoldersPassTheLimitsOfThePort(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		for range 100 {
			w.send("POST /v1/locks/k?wait=60")
		}
		w.send("POST /v1/locks/other").want("429", "this node has too many requests")
		w.send("PUT /v1/locks/k?token=1&lease=30").want("200")
		// Requests that never end take no place from those that wait, or from a renewal.
		for i := range 200 {
			w.send([]string{"GET /readyz", "PUT /v1/locks/k", "POST /v1/locks/k", "GET /nothing"}[i%4] + "\nContent-Length: 10")
		}
		w.send("PUT /v1/locks/k?token=1&lease=30").want("200")
		w.wantTable(1, 100)
		w.crowded = true
		w.send("DELETE /v1/locks/k?token=1").want("200")
		w.send("POST /v1/locks/other").want("429", "this address has too many requests")
	})
}

func TestSlowBodiesKeepNoAcquireOut(t *testing.T) {
	run(t, func(w *world) {
		for range 200 {
			w.send("POST /v1/locks/k\nContent-Length: 10")
		}
		w.send("POST /v1/locks/k").want("200")
	})
}
