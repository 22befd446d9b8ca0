package browser

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

func TestAnAccountSeesItsKeysAndHistory(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	_, port, err := net.SplitHostPort(n.Admin)
	ok(t, err)
	accounts := secretFile(t, fmt.Sprintf("billing: {secret-file: %q, keys: [billing/]}", secretFile(t, "secret-of-billing")))
	// On a loopback address the page would ask for no secret.
	ok(t, n.Start("--admin=0.0.0.0:"+port, "--plaintext", "--secret-file="+secretFile(t, "secret-of-the-node"), "--accounts-file="+accounts))
	conn, err := rig.Dial(n.Advertise)
	ok(t, err)
	defer func() { _ = conn.Close() }()
	ask := func(line string) []string {
		t.Helper()
		answer, err := conn.Ask(rig.Patience, "%s", line)
		ok(t, err)
		if !strings.HasPrefix(answer, line[:2]) {
			t.Fatalf("%s: %s", line, answer)
		}
		return strings.Fields(answer)
	}
	ended := func(key, value string) string {
		token := ask("A " + key + " 0 600" + value)[2]
		ask("R " + key + " " + token)
		return token
	}
	ask("H 1 root secret-of-the-node")
	ended("payroll/ended", "")
	for i := range 25 { // they fill the overview's list of top keys
		ask(fmt.Sprintf("A payroll/%d 0 600", i))
	}
	ask("H 1 <i>ann</i> secret-of-billing")
	ask("A billing/held 0 600")
	token := ended("billing/<b>june</b>", " =<u>v</u>~J")

	p := open(t, newBrowser(t), "127.0.0.1:"+port, view(1280, 900))
	p.shows("#auth", "needs a secret")
	p.do(chromedp.KeyEvent("secret-of-billing" + kb.Enter))
	p.shows("#account", "account billing")
	p.shows("#ended li", "billing/<b>june</b> released", "by <i>ann</i>, account billing", "token "+token, "value <u>v</u>U+000A")
	p.do(click("input[value=longest]"))
	p.shows("#list .key", "billing/held")
	p.do(click("#list li:first-child summary"))
	p.shows("#list li:first-child dl", "Account billing")
	ended("billing/july", "")
	p.shows("#ended li:first-child", "billing/july")
	p.picture("account")
	if text := p.text("main"); strings.Contains(text, "payroll") || strings.Contains(text, "Per second") {
		t.Errorf("it shows another's keys, or rates that it does not know: %s", text)
	}

	p.do(enter("#prefix", "billing/<"))
	p.shows("#ended li:only-child", "june")
	p.do(enter("#prefix", "payroll/"))
	p.shows("#history-empty", "no past holder of any key with this prefix")
}
