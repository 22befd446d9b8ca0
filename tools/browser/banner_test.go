package browser

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// The backgrounds of the banner in the light theme.
const (
	green = "rgb(217, 242, 238)"
	amber = "rgb(253, 236, 210)"
)

func lightView() action { return view(1280, 900, "prefers-color-scheme", "light") }

func (p *tab) bannerIs(colour string) {
	p.t.Helper()
	_, err := rig.Until(patience, "the banner is "+colour, func() (bool, error) {
		return eval[string](p, `getComputedStyle(document.querySelector('#active')).backgroundColor`) == colour, nil
	})
	if err != nil {
		p.t.Fatalf("%v; it shows:\n%s", err, p.text("#active"))
	}
}

func TestBannerWhileNodesDie(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "--replication=quorum")
	p := open(t, newBrowser(t), c.Node(1).Admin, lightView())
	p.shows("#active h2", "Node 0, ")
	p.bannerIs(green)

	c.Node(3).Kill()
	p.shows("#problems", "node 2 at "+c.Node(3).Advertise+" is unreachable")
	p.bannerIs(amber)
	ok(t, c.Node(3).Start())
	p.bannerIs(green)

	c.Node(2).Kill()
	c.Node(3).Kill()
	p.shows("#problems", "it reaches no majority")
	p.bannerIs(amber)
	if text := p.text("main"); strings.Contains(text, "no complete copy") {
		t.Errorf("the survivor has every lock, but the page says:\n%s", text)
	}
	p.picture("no-majority")
}

func TestBannerOfAnAccount(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	_, port, err := net.SplitHostPort(n.Admin)
	ok(t, err)
	accounts := secretFile(t, fmt.Sprintf("billing: {secret-file: %q, keys: [billing/]}", secretFile(t, "secret-of-billing")))
	// On a loopback address the page would ask for no secret.
	ok(t, n.Start("--admin=0.0.0.0:"+port, "--plaintext", "--secret-file="+secretFile(t, "secret-of-the-node"), "--accounts-file="+accounts, "--max-held=1"))
	p := open(t, newBrowser(t), "127.0.0.1:"+port, lightView())
	p.shows("#auth", "needs a secret")
	p.do(chromedp.KeyEvent("secret-of-billing" + kb.Enter))
	p.shows("#account", "account billing")
	p.bannerIs(green)

	conn, err := rig.Dial(n.Advertise)
	ok(t, err)
	defer func() { _ = conn.Close() }()
	for _, line := range []string{"H 1 root secret-of-the-node", "A payroll/held 0 600"} {
		_, err = conn.Ask(rig.Patience, "%s", line)
		ok(t, err)
	}
	p.shows("#account", "The node has 1 problem.")
	p.bannerIs(amber)
}

// withNewerPeer returns the address of a proxy, through which the node's peer seems to support cluster version 99.
func withNewerPeer(t *testing.T, n *rig.Node) string {
	t.Helper()
	peerVersion := regexp.MustCompile(`(?s)("peers":.*?"max_cluster_version": ?)\d+`)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: n.Admin})
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: func(r *http.Response) error {
			body, err := io.ReadAll(r.Body)
			err = errors.Join(err, r.Body.Close())
			r.Body = io.NopCloser(bytes.NewReader(peerVersion.ReplaceAll(body, []byte("${1}99"))))
			r.Header.Del("Content-Length")
			return err
		},
	})
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func TestReleaseTakesOneLine(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	admin := withNewerPeer(t, c.Node(1))
	p := open(t, newBrowser(t), admin, lightView())
	p.shows("#nodes li:nth-child(2)", "Supports cluster version 99")
	if text := p.text("#nodes li:nth-child(1)"); strings.Contains(text, "Supports") {
		t.Errorf("the version of the cluster is repeated: %s", text)
	}
	lines := eval[float64](p, `(() => {
		const release = document.querySelector('#nodes .release');
		release.textContent = 'v1.2.3-a-long-name '.repeat(10);
		return release.offsetHeight / parseFloat(getComputedStyle(release).lineHeight);
	})()`)
	if lines > 1.5 {
		t.Errorf("the release takes %.1f lines", lines)
	}
}
