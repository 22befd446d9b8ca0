// Package page has the web page of the admin server: the cluster, the held keys and
// their waiters. Its scripts get the data from /overview, /keys and /history.
package page

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"time"
)

//go:embed page.html page.css page.js scripts/*.js icon.svg
var files embed.FS

// Header marks the requests of the page's scripts.
const Header = "Stile-Page"

// policy lets the page load only its own files, and keeps its script from inserting
// text as HTML: clients choose keys and names.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Mount adds the page and its files to the mux, at the root. They need no secret: a
// browser can't send one before it has the page.
func Mount(mux *http.ServeMux) {
	mux.Handle("GET /{$}", file("page.html"))
	scripts, _ := fs.Glob(files, "scripts/*.js") // only a malformed pattern fails
	for _, name := range append(scripts, "page.css", "page.js", "icon.svg") {
		mux.Handle("GET /"+name, file(name))
	}
}

// file serves a file. Browsers revalidate it each time, as it changes with the program.
func file(name string) http.Handler {
	content, err := files.ReadFile(name)
	if err != nil {
		panic(err) // it is not embedded
	}
	sum := sha256.Sum256(content)
	tag := `"` + hex.EncodeToString(sum[:12]) + `"`
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", types[path.Ext(name)])
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache")
		h.Set("ETag", tag)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	})
}
