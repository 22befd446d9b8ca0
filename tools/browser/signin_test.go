package browser

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func (p *tab) signIn(secret string) {
	p.t.Helper()
	p.shows("#auth", "needs a secret")
	// A paste, as no keyboard has control characters.
	eval[string](p, `document.querySelector('#secret').value = `+strconv.Quote(secret))
	p.do(chromedp.Focus(chromedp.CSS("#secret")), chromedp.KeyEvent(kb.Enter))
}

func TestSigningIn(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	_, port, err := net.SplitHostPort(n.Admin)
	ok(t, err)
	accounts := secretFile(t, fmt.Sprintf("billing: {secret-file: %q, keys: [billing/]}", secretFile(t, "of-billing")))
	// On a loopback address the page would ask for no secret.
	ok(t, n.Start("--admin=0.0.0.0:"+port, "--plaintext", "--secret-file="+secretFile(t, "of-the-node"), "--accounts-file="+accounts))
	admin := "127.0.0.1:" + port
	root := hello(t, n, "root of-the-node")
	root.release("payroll/june", root.take("payroll/june"))
	root.take("payroll/june")
	hello(t, n, "ann of-billing").take("billing/june")
	browser := newBrowser(t)

	t.Run("an account's first view has its key", func(t *testing.T) {
		p := open(t, browser, admin)
		p.signIn("of-billing")
		p.shows("#totals", "key held 1")
		p.shows("#list > li:only-child", "billing/june")
		p.do(enter("#prefix", "payroll/june"))
		p.shows("#empty", "No key with this prefix is held.")
		p.lacks("main", "root")
	})

	t.Run("a paste that is no secret leaves the form", func(t *testing.T) {
		for _, paste := range []string{strings.Repeat("x", 40_000), "of-\x01billing", "of-\x00billing"} {
			p := open(t, browser, admin)
			p.signIn(paste)
			p.shows("#auth-error", "A secret has 1 to 255 bytes")
			p.signIn("of-billing")
			p.shows("#totals", "key held 1")
		}
	})

	t.Run("a pause does not outlast the form", func(t *testing.T) {
		p := open(t, browser, admin)
		p.shows("#auth", "needs a secret")
		eval[bool](p, `document.querySelector('#pause').click(), true`)
		p.signIn("of-the-node")
		p.shows("#totals", "keys held 2")
	})

	t.Run("the next secret sees nothing of the last one", func(t *testing.T) {
		var revoked atomic.Bool
		proxy := behind(t, admin, func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case !revoked.Load():
			case r.URL.Path != "/overview": // so that no newer answer replaces an old one
				http.Error(w, "no newer answer", http.StatusBadGateway)
				return false
			case r.Header.Get("Stile-Secret") == "of-the-node":
				r.Header.Set("Stile-Secret", "revoked")
			}
			return true
		})
		p := openURL(t, browser, "http://"+proxy+"/?order=key&prefix=payroll/june")
		p.signIn("of-the-node")
		p.shows("#ended", "by root")
		p.shows(firstKey, "root")
		p.do(click(firstKey))
		revoked.Store(true)
		p.signIn("of-billing")
		p.shows("#account", "account billing")
		p.lacks("main", "root")
	})
}
