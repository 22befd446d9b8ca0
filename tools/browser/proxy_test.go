package browser

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// behind starts a proxy in front of an admin server, and returns its address. Where
// guard returns false, it has answered the request itself.
func behind(t *testing.T, admin string, guard func(http.ResponseWriter, *http.Request) bool) string {
	t.Helper()
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: admin})
	}}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if guard(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

// A proxy in front of the node asks for a password of its own. The browser gives
// that, and the page gives the node its secret, if the node asks for one.
func TestProxyWithPassword(t *testing.T) {
	t.Parallel()
	browser := newBrowser(t)
	guard := func(w http.ResponseWriter, r *http.Request) bool {
		if _, password, _ := r.BasicAuth(); password != "open" {
			w.Header().Set("WWW-Authenticate", `Basic realm="operators"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return false
		}
		return true
	}
	t.Run("a node without a secret", func(t *testing.T) {
		n := startNode(t).Node(1)
		ok(t, n.Start())
		p := open(t, browser, "operator:open@"+behind(t, n.Admin, guard))
		p.shows("#active h2", "is active")
	})
	t.Run("a node with a secret", func(t *testing.T) {
		n := startNode(t).Node(1)
		_, port, err := net.SplitHostPort(n.Admin)
		ok(t, err)
		ok(t, n.Start("--admin=0.0.0.0:"+port, "--plaintext", "--admin-secret-file="+secretFile(t, "for-admins")))
		p := open(t, browser, "operator:open@"+behind(t, "127.0.0.1:"+port, guard))
		p.shows("#auth", "needs a secret")
		p.do(chromedp.KeyEvent("for-admins" + kb.Enter))
		p.shows("#active h2", "is active")
	})
}

// A login at a proxy ends while the page is open. The page says so, and does not
// ask for the node's secret, which would not help.
func TestProxyWithLogin(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	ok(t, n.Start())
	var refuses atomic.Int32 // with this status; 0: it does not
	p := open(t, newBrowser(t), behind(t, n.Admin, func(w http.ResponseWriter, _ *http.Request) bool {
		status := int(refuses.Load())
		if status != 0 {
			w.Header().Set("Location", "http://login.example/")
			http.Error(w, "who are you?", status)
		}
		return status == 0
	}))
	p.shows("#active h2", "is active")
	for _, status := range []int32{http.StatusUnauthorized, http.StatusFound} {
		refuses.Store(status)
		p.shows("#lost", "a proxy in front of the node needs a login: reload this page")
		if text := p.text("#auth"); text != "" {
			t.Errorf("%d: the page asks for the node's secret: %s", status, text)
		}
		refuses.Store(0)
		p.shows("#feed", "Live")
	}
}
