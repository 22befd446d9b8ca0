package browser

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/conformance/ports"
)

// TestHTTPS looks up a key over HTTPS: at the node, and behind nginx with a password and a path of its own.
func TestHTTPS(t *testing.T) {
	t.Parallel()
	certificate := selfSigned(t)
	n := startNode(t).Node(1)
	_, port, err := net.SplitHostPort(n.Admin)
	ok(t, err)
	// On a loopback address the admin port has no TLS.
	ok(t, n.Start("--admin=0.0.0.0:"+port, "--tls-cert="+certificate, "--tls-key="+certificate, "--read-secret-file="+secretFile(t, "for-readers")))
	admin := "127.0.0.1:" + port
	holder := helloOverTLS(t, n, certificate)
	holder.release("door", holder.take("door"))
	holder.take("door")
	holder.take("window")
	browser := newBrowser(t)

	lookUp := func(t *testing.T, addr, path string) {
		t.Helper()
		p := openURL(t, browser, "https://"+addr+path+"?node=active", acceptAnyCertificate)
		// The browser must keep the password of nginx when the node refuses a secret.
		p.signIn("wrong")
		p.shows("#auth-error", "The secret is wrong")
		p.signIn("for-readers")
		p.shows("#active h2", "is active")
		p.do(enter("#prefix", "door"))
		p.shows("#keys-note", "1 match")
		p.do(click(firstKey))
		p.shows("#list .detail", "Held by holder", "released")
		got := eval[string](p, `location.pathname + location.search`)
		if got != path+"?node=active&prefix=door" {
			t.Errorf("the address ends with %s", got)
		}
	}
	t.Run("at the node", func(t *testing.T) { lookUp(t, admin, "/") })
	t.Run("behind nginx", func(t *testing.T) {
		lookUp(t, "operator:open@"+behindNginx(t, admin, certificate), "/tools/stile/")
	})
}

var acceptAnyCertificate = chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
	_, err := cdp.Call(ctx, t, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
	return err
})

// selfSigned returns a file with a certificate for loopback and its key.
func selfSigned(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ok(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	ok(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	ok(t, err)
	both := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	both = append(both, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return secretFile(t, string(both))
}

func helloOverTLS(t *testing.T, n *rig.Node, certificate string) session {
	t.Helper()
	roots, err := client.ReadCAFile(certificate)
	ok(t, err)
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: "localhost"}}
	conn, err := dialer.DialContext(t.Context(), "tcp", n.Advertise)
	ok(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s := session{rig.NewConn(conn), t}
	s.ask("H 1 holder")
	return s
}

const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {
    listen %[1]s ssl;
    ssl_certificate %[2]q;
    ssl_certificate_key %[2]q;
    auth_basic operators;
    auth_basic_user_file %[3]q;
    location /tools/stile/ { proxy_pass https://%[4]s/; }
  }
}
`

// behindNginx starts nginx in front of an admin port, and returns its address.
func behindNginx(t *testing.T, admin, certificate string) string {
	t.Helper()
	nginx := need.Program(t, "nginx")
	addr, err := ports.Addr("127.0.0.1")
	ok(t, err)
	t.Cleanup(func() { ports.Free(addr) })
	dir := t.TempDir()
	config := filepath.Join(dir, "nginx.conf")
	passwords := secretFile(t, "operator:{PLAIN}open")
	ok(t, os.WriteFile(config, fmt.Appendf(nil, nginxConfig, addr, certificate, passwords, admin), 0o600))
	rig.Spawn(t, exec.Command(nginx, "-e", "stderr", "-p", dir, "-c", config))
	_, err = rig.Until(rig.Patience, "nginx listens", func() (bool, error) {
		conn, err := rig.Dial(addr)
		return err == nil && conn.Close() == nil, nil
	})
	ok(t, err)
	return addr
}
