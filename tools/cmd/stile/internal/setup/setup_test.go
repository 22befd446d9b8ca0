package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A prod is a cluster's directory.
type prod struct {
	t   *testing.T
	dir string
}

func create(t *testing.T, hosts, mode string) prod {
	t.Helper()
	p := prod{t, filepath.Join(t.TempDir(), "prod")}
	p.printed(Create(t.Context(), p.dir, strings.Fields(hosts), mode, nil))
	return p
}

const three = "10.0.0.1 10.0.0.2 10.0.0.3"

var hexSecret = regexp.MustCompile(`stile\+[0-9a-f]{48}`)

// printed checks the result of a command that must succeed.
func (p prod) printed(steps string, err error) string {
	p.t.Helper()
	ok(p.t, err)
	if hexSecret.MatchString(steps) {
		p.t.Errorf("a secret is printed:\n%s", steps)
	}
	return strings.Join(strings.Fields(steps), " ")
}

func (p prod) nodes(hosts, mode string) (string, error) {
	return ChangeNodes(p.t.Context(), p.dir, strings.Fields(hosts), mode)
}

func (p prod) addAccount(name string) (string, error) {
	return AddAccount(p.t.Context(), p.dir, name, []string{name + "/"})
}

func (p prod) read(file string) string {
	p.t.Helper()
	content, err := os.ReadFile(filepath.Join(p.dir, file))
	ok(p.t, err)
	return string(content)
}

func (p prod) write(file, content string) {
	p.t.Helper()
	ok(p.t, os.WriteFile(filepath.Join(p.dir, file), []byte(content), 0o600))
}

// files has the folders too, with a slash at the end.
func (p prod) files() map[string]string {
	p.t.Helper()
	all := map[string]string{}
	ok(p.t, fs.WalkDir(os.DirFS(p.dir), ".", func(file string, entry fs.DirEntry, err error) error {
		ok(p.t, err)
		info, err := entry.Info()
		ok(p.t, err)
		if info.Mode().Perm()&0o077 != 0 {
			p.t.Errorf("%s has the mode %v", file, info.Mode())
		}
		if entry.IsDir() {
			all[file+"/"] = ""
		} else {
			all[file] = p.read(file)
		}
		return nil
	}))
	return all
}

// changes runs a command, and compares the files that it has changed or removed. New files don't count.
func (p prod) changes(command func() (string, error), want ...string) {
	p.t.Helper()
	before := p.files()
	p.printed(command())
	after := p.files()
	var got []string
	for _, file := range slices.Sorted(maps.Keys(before)) {
		if after[file] != before[file] && file != stepsFile {
			got = append(got, file)
		}
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("it has changed %q, want %q", got, want)
	}
}

// refuses runs a command that must fail, and change nothing.
func (p prod) refuses(command func() (string, error), want string) {
	p.t.Helper()
	before := p.files()
	_, err := command()
	if err == nil || !strings.Contains(err.Error(), want) {
		p.t.Errorf("the error is %v, want %q", err, want)
	}
	if !maps.Equal(p.files(), before) {
		p.t.Errorf("the directory has changed, with the error %v", err)
	}
}

func has(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

// verify checks a node's certificate against the CAs in the clients' URL.
func (p prod) verify(folder string, hosts ...string) *x509.Certificate {
	p.t.Helper()
	pair, err := tls.X509KeyPair([]byte(p.read(folder+"/"+certFile)), []byte(p.read(folder+"/"+keyFile)))
	ok(p.t, err)
	_, encoded, _ := strings.Cut(strings.TrimSpace(p.read(clientsURL)), "?ca=")
	der, err := base64.RawURLEncoding.DecodeString(encoded)
	ok(p.t, err)
	ca, err := x509.ParseCertificate(der)
	ok(p.t, err)
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	for _, host := range hosts {
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: time.Now().Add(-time.Hour)})
		ok(p.t, err)
	}
	return pair.Leaf
}

func TestCreate(t *testing.T) {
	t.Parallel()
	p := prod{t, filepath.Join(t.TempDir(), "clusters", "prod")}
	p.printed(Create(t.Context(), p.dir, []string{"Lock1.example.", "10.0.0.2:7000", "2001:DB8::3"}, "", []string{"locks.example", "10.0.0.100"}))
	p.verify("nodes/lock1.example", "lock1.example", "locks.example", "10.0.0.100")
	p.verify("nodes/2001-db8--3", "2001:db8::3", "locks.example")
	has(t, p.read("nodes/10.0.0.2_7000/stiled.yaml"), `listen: ":7000"`, `advertise: "10.0.0.2:7000"`, `admin: ":7001"`, "replication: quorum",
		`peers: ["lock1.example:5625#0", "10.0.0.2:7000#1", "[2001:db8::3]:5625#2"]`)
	has(t, p.read("prometheus/targets.yaml"), `["lock1.example:5626", "10.0.0.2:7001", "[2001:db8::3]:5626"]`)
	has(t, p.read(".gitignore"), "\n*\n")

	secret := func(file string) string { return strings.TrimSpace(p.read("nodes/lock1.example/" + file)) }
	has(t, p.read(clientsURL), "stiles://"+secret(clientSecret)+"@lock1.example,10.0.0.2:7000,[2001:db8::3]?ca=")
	has(t, p.read(operatorsURL), "stiles://"+secret(clientSecret)+":"+secret(adminSecret)+"@lock1.example,")
	has(t, p.read("prometheus/secret"), secret(readSecret))
	if strings.ContainsAny(p.read(operatorsURL), "%&") {
		t.Errorf("the URL needs quotes: %s", p.read(operatorsURL))
	}
	for file, content := range p.files() {
		if content == p.read(caKeyFile) && file != caKeyFile {
			t.Errorf("%s has the CA's key", file)
		}
	}
	p.refuses(func() (string, error) { return Create(t.Context(), p.dir, []string{"lock1"}, "", nil) }, "not empty")
}

func TestModes(t *testing.T) {
	t.Parallel()
	for _, try := range []struct{ hosts, given, want string }{
		{"a", "", syncMode}, {"a b", "", syncMode}, {"a b c", "", quorumMode}, {"a b c", asyncMode, asyncMode}, {"a", quorumMode, quorumMode},
	} {
		p := create(t, try.hosts, try.given)
		has(t, p.read("nodes/a/stiled.yaml"), "replication: "+try.want)
		has(t, p.read(stepsFile), "mode is "+try.want, "two holders")
	}
}

func TestWrongHosts(t *testing.T) {
	t.Parallel()
	for hosts, want := range map[string]string{
		"a a:5625": "twice", "a a:5626": "collide", "localhost:7001 127.0.0.1:7000": "collide", "localhost a": "reach each other",
		"a:7000 a_7000": "folder", "a,b": "spaces", "0.0.0.0": "each machine", "fe80::1%eth0": "each machine",
		"a:0": "port", "a:65535": "port", "a:x": "port", "a:": "port", ":7000": "no host", "5625": "no host", "10.0.0.256": "no host",
		"-oProxyCommand": "no host", "../a": "no host", "a;b": "no host", "löck": "no host", "a#1": "no host", "http://a": "port",
		"stiles://hunter2@a": "has an @", strings.Repeat("a.", 127) + "a": "no host", strings.Repeat("a ", 17): "1 to 16",
	} {
		dir := filepath.Join(t.TempDir(), "prod")
		_, err := Create(t.Context(), dir, strings.Fields(hosts), "", nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error is %v, want %q", hosts, err, want)
		}
		_, err = os.Stat(dir)
		if err == nil {
			t.Errorf("%s: the directory exists", hosts)
		}
	}
}

func FuzzParseNode(f *testing.F) {
	for _, seed := range []string{"a", "A.b.:7000", "10.0.0.1", "[::1]:1", "::ffff:1.2.3.4"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := parseNode(text)
		if err != nil {
			return
		}
		again, err := parseNode(n.String())
		isSafe := quote(n.Host) == n.Host && !strings.HasPrefix(n.Host, "-") && filepath.Dir(n.folder()) == "nodes"
		if err != nil || again != n || !isSafe {
			t.Errorf("%q gives %+v, and then %+v, %v", text, n, again, err)
		}
	})
}

func TestRenew(t *testing.T) {
	t.Parallel()
	p := create(t, "a b", "")
	p.changes(func() (string, error) { return Renew(t.Context(), p.dir, nil) }, "nodes/a/secrets/node.pem", "nodes/b/secrets/node.pem")
	p.printed(Renew(t.Context(), p.dir, []string{"locks"}))
	p.printed(p.nodes("a b c", ""))
	p.verify("nodes/b", "b", "locks")
	p.verify("nodes/c", "c", "locks")

	renew := func() (string, error) { return Renew(t.Context(), p.dir, nil) }
	other := create(t, "a", "")
	p.write(caKeyFile, other.read(caKeyFile))
	p.refuses(renew, "is not the key of")
	p.write(caFile, "\ufeff"+strings.ReplaceAll(p.read(caFile)+other.read(caFile), "\n", "\r\n"))
	p.printed(renew())
	p.printed(p.addAccount("billing"))
	if !regexp.MustCompile(`\?ca=[\w-]+,[\w-]+\n`).MatchString(p.read("accounts/billing.url")) {
		t.Errorf("the URL lacks one of the CAs: %s", p.read("accounts/billing.url"))
	}
	p.write(clientsURL, other.read(clientsURL))
	p.verify("nodes/a", "a")
	ok(t, os.Remove(filepath.Join(p.dir, caKeyFile)))
	p.refuses(renew, "ca.key is missing")
}

func TestCertificatesEndWithTheCA(t *testing.T) {
	t.Parallel()
	p := create(t, "a", "")
	ca, err := (&directory{name: p.dir}).readAuthority()
	ok(t, err)
	expireAt := func(at time.Time) {
		ca.cert.NotAfter = at
		der, err := x509.CreateCertificate(nil, ca.cert, ca.cert, ca.key.Public(), ca.key)
		ok(t, err)
		p.write(caFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	}
	soon := time.Now().AddDate(0, 1, 0).Truncate(time.Second)
	expireAt(soon)
	has(t, p.printed(Renew(t.Context(), p.dir, nil)), dateOf(soon), "replace the CA")
	if got := p.verify("nodes/a", "a").NotAfter; !got.Equal(soon) {
		t.Errorf("the certificate ends at %v, and the CA at %v", got, soon)
	}
	expireAt(time.Now().Add(-time.Minute))
	p.refuses(func() (string, error) { return Renew(t.Context(), p.dir, nil) }, "has expired")
}

func TestAccounts(t *testing.T) {
	t.Parallel()
	p := create(t, "a", "")
	const list, secretFile, urlFile = "nodes/a/accounts.yaml", "nodes/a/secrets/accounts/billing", "accounts/billing.url"
	add := func() (string, error) { return p.addAccount("billing") }
	rotate := func() (string, error) { return RotateAccount(t.Context(), p.dir, "billing") }
	remove := func() (string, error) { return RemoveAccount(t.Context(), p.dir, "billing") }
	p.refuses(rotate, "no account billing")
	p.refuses(remove, "no account billing")
	p.changes(add, list)
	p.refuses(add, "exists")

	const own = "# of the search team\nsearch: {secret-file: /srv/search, keys: [search/]}\n"
	p.write(list, p.read(list)+"  max-held: 5\n"+own)
	p.write(urlFile, strings.Replace(p.read(urlFile), "@a?", "@balancer?", 1))
	first := p.read(secretFile)
	p.changes(rotate, urlFile, secretFile)
	second, isKept := strings.CutSuffix(p.read(secretFile), "\n"+first)
	if !isKept {
		t.Errorf("the old secret is not the second line of %q", p.read(secretFile))
	}
	has(t, p.read(urlFile), "stiles://"+second+"@balancer?ca=")
	p.refuses(rotate, "two secrets already")

	p.changes(remove, urlFile, list, secretFile)
	if p.read(list) != noAccounts+own {
		t.Errorf("the accounts are:\n%s", p.read(list))
	}
	for _, name := range []string{"../a", ".none", "a b", "", strings.Repeat("a", 65)} {
		p.refuses(func() (string, error) { return AddAccount(t.Context(), p.dir, name, []string{"a/"}) }, "no name")
	}
	for _, prefix := range []string{"", "a/*", "a b", "'a/'", "a/;b/", "[a/", "a\u200b", "\xff", strings.Repeat("a", 256)} {
		p.refuses(func() (string, error) { return AddAccount(t.Context(), p.dir, "b", []string{prefix}) }, "no prefix")
	}
	p.refuses(func() (string, error) { return AddAccount(t.Context(), p.dir, "b", nil) }, "--keys")
}

func TestNodesKeepWhatTheOperatorHasChanged(t *testing.T) {
	t.Parallel()
	p := create(t, "a b c", "")
	p.printed(p.addAccount("billing"))
	p.printed(p.addAccount("search"))
	const own = "# ours\r\nmax_lease: 1h # for now\r\n"
	p.write("nodes/a/stiled.yaml", "\ufeff"+strings.Replace(p.read("nodes/a/stiled.yaml"), "peers:", "PEERS:", 1)+own)
	p.write(clusterFile, "\ufeff"+p.read(clusterFile))
	p.write("nodes/a/"+clientSecret, "new\nold\n")
	p.write(clientsURL, hexSecret.ReplaceAllString(p.read(clientsURL), "new"))
	p.write("accounts/search.url", "stiles://search@balancer\n")
	p.write("prometheus/targets.yaml", p.read("prometheus/targets.yaml")+"  labels: {zone: one}\n")

	p.changes(func() (string, error) { return p.nodes("a b d", "") },
		"accounts/billing.url", clientsURL, "nodes/a/stiled.yaml", "nodes/b/stiled.yaml", operatorsURL, "prometheus/targets.yaml", clusterFile)
	has(t, p.read("nodes/a/stiled.yaml"), own, `PEERS: ["a:5625#0", "b:5625#1", "d:5625#3"]`)
	has(t, p.read("nodes/d/stiled.yaml"), own, `advertise: "d:5625"`, `"d:5625#3"]`, "replication: quorum")
	has(t, p.read("nodes/d/"+clientSecret), "new\nold\n")
	has(t, p.read("nodes/d/accounts.yaml"), "billing:")
	has(t, p.read(clientsURL), "stiles://new@a,b,d?ca=")
	has(t, p.read("prometheus/targets.yaml"), `"d:5626"]`, "zone: one")
	has(t, p.read(stepsFile), "search.url stays as it is")
	p.verify("nodes/d", "d")
	if p.read("nodes/d/"+keyFile) == p.read("nodes/a/"+keyFile) {
		t.Error("two nodes have one key")
	}

	p.write("nodes/b/stiled.yaml", strings.Replace(p.read("nodes/b/stiled.yaml"), "quorum", "sync", 1))
	p.refuses(func() (string, error) { return p.nodes("a b e", "") }, "mode that the cluster runs in")
	p.write("nodes/a/stiled.yaml", strings.Replace(p.read("nodes/a/stiled.yaml"), "#3", "#4", 1))
	p.refuses(func() (string, error) { return p.nodes("a b e", "") }, "differs from")
}

func TestIDs(t *testing.T) {
	t.Parallel()
	p := create(t, "a b c", "")
	p.printed(p.nodes("a b typo", ""))
	p.changes(func() (string, error) { return p.nodes("a b typo", quorumMode) })
	key := p.read("nodes/c/" + keyFile)
	p.printed(p.nodes("a b c", ""))
	has(t, p.read("nodes/a/stiled.yaml"), `"c:5625#2"]`)
	has(t, p.read("nodes/c/"+keyFile), key)

	// The ids run out, and never is one in both lists.
	c := &cluster{}
	for round := range 100 {
		old := c.Nodes
		list, err := parseNodes([]string{fmt.Sprint("h", round%23), "a", fmt.Sprint("h", (round+1)%23)})
		ok(t, err)
		ok(t, c.setNodes(list))
		hosts := map[int]string{}
		for _, n := range slices.Concat(old, c.Nodes, c.Removed) {
			if hosts[n.ID] != "" && hosts[n.ID] != n.Host {
				t.Fatalf("round %d: %s and %s have the id %d", round, hosts[n.ID], n, n.ID)
			}
			hosts[n.ID] = n.Host
		}
	}
}

func TestMistypedWayFromOneNode(t *testing.T) {
	t.Parallel()
	p := create(t, "a", "")
	before := p.files()
	has(t, p.printed(p.nodes("a b typo", quorumMode)), "go back with: stile setup nodes "+p.dir+" a --replication sync")
	p.printed(p.nodes("a", ""))
	for file, content := range before {
		if p.files()[file] != content && file != stepsFile && file != clusterFile {
			t.Errorf("%s has become:\n%s", file, p.read(file))
		}
	}
	has(t, p.printed(p.nodes("a b c", "")), "from a in sync mode", "needs downtime")
	p.printed(p.nodes("a b d", ""))
	p.refuses(func() (string, error) { return p.nodes("a", "") }, "one node")
}

func TestForgottenDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"10.0.0.1", "localhost:7000", "::1"} {
		_, err := Create(t.Context(), name, []string{"a", "b"}, "", nil)
		if err == nil || !strings.Contains(err.Error(), "place of the directory") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestURLWithoutItsAtSignShowsNoSecret(t *testing.T) {
	t.Parallel()
	secret := newSecret()
	for _, text := range []string{"stiles://" + secret, "stiles://" + secret + "a,b", "stiles://a@" + secret} {
		_, err := client.FindURL(text)
		if err == nil || hexSecret.MatchString(err.Error()) {
			t.Errorf("%s: the error is %v", text, err)
		}
	}
}

func TestChangesOfTheList(t *testing.T) {
	t.Parallel()
	for _, try := range []struct{ old, oldMode, list, mode, refusal string }{
		{old: "a b c", oldMode: quorumMode, list: "a b"},
		{old: "a b c", oldMode: quorumMode, list: "d a b c e"},
		{old: "a b", oldMode: quorumMode, list: "a b c"},
		{old: "a b c", oldMode: syncMode, list: "d c e"},
		{old: "a", oldMode: syncMode, list: "a b c", mode: quorumMode},
		{old: "a b c", oldMode: quorumMode, list: "a d e", refusal: "majority"},
		{old: "a b c", oldMode: quorumMode, list: "a b c d e f", refusal: "majority"},
		{old: "a b c d", oldMode: quorumMode, list: "a b", refusal: "majority"},
		{old: "a b", oldMode: quorumMode, list: "a c", refusal: "majority"},
		{old: "a b c", oldMode: syncMode, list: "a", refusal: "one node"},
		{old: "a b c", oldMode: syncMode, list: "d e f", refusal: "keeps no node"},
		{old: "a", oldMode: syncMode, list: "b", refusal: "keeps no node"},
		{old: "a b c", oldMode: syncMode, list: "b a c", refusal: "order"},
		{old: "a", oldMode: syncMode, list: "b a c", refusal: "must be the first"},
		{old: "a b c", oldMode: syncMode, list: "a b d", mode: quorumMode, refusal: "together"},
		{old: "a b c", oldMode: syncMode, list: "a b c:5626", refusal: "collide"},
	} {
		t.Run(fmt.Sprint(try), func(t *testing.T) {
			t.Parallel()
			p := create(t, try.old, try.oldMode)
			command := func() (string, error) { return p.nodes(try.list, try.mode) }
			if try.refusal == "" {
				p.printed(command())
			} else {
				p.refuses(command, try.refusal)
			}
		})
	}
}

func TestDowntimeIsNamed(t *testing.T) {
	t.Parallel()
	p := create(t, "a", "")
	has(t, p.printed(p.nodes("a b c", "")), "in sync mode to a, b, c in sync mode", "recommend quorum", "needs downtime", "locks survive", "Prometheus", "clients.url")
	has(t, p.printed(p.nodes("a b c", quorumMode)), "needs downtime", "locks survive", "--force-new-cluster", "--discard-log")
	has(t, p.printed(p.nodes("a b c", syncMode)), "needs downtime", "free all locks", "once jobs", "--discard-log")
}

// An interruption ends after a number of files.
type interruption struct {
	context.Context
	files int
	then  func()
}

func (i *interruption) Err() error {
	i.files--
	if i.files >= 0 {
		return nil
	}
	i.then()
	return context.Canceled
}

func (i *interruption) Value(any) any { return nil }

func TestInterruptedCommandsChangeNothing(t *testing.T) {
	t.Parallel()
	p := create(t, "a b", "")
	before := p.files()
	replace := func(ctx context.Context, dir string) error {
		_, err := ChangeNodes(ctx, dir, []string{"a", "c"}, "")
		return err
	}
	for files := 0; ; files++ {
		// The copy is what a SIGKILL at that moment would leave.
		killed := prod{t, filepath.Join(t.TempDir(), "killed")}
		snapshot := func() {
			for file, content := range p.files() {
				ok(t, os.MkdirAll(filepath.Dir(killed.dir+"/"+file), 0o700))
				if !strings.HasSuffix(file, "/") {
					killed.write(file, content)
				}
			}
		}
		err := replace(&interruption{context.Background(), files, snapshot}, p.dir)
		if err == nil && files < 10 {
			t.Fatalf("the command has ended after only %d files", files)
		}
		if err == nil {
			return
		}
		killed.printed(killed.nodes("a b", ""))
		if !maps.Equal(p.files(), before) || !maps.Equal(killed.files(), before) {
			t.Fatalf("after %d files, the directory has changed: %v", files, err)
		}
	}
}

func TestUndoingKeepsLaterEdits(t *testing.T) {
	t.Parallel()
	p := create(t, "a b", "")
	var record string
	_, err := ChangeNodes(&interruption{context.Background(), 0, func() { record = p.read(undoFile) }}, p.dir, []string{"a", "c"}, "")
	if err == nil {
		t.Fatal("the command was not interrupted")
	}
	p.write(undoFile, record)
	p.write("nodes/a/stiled.yaml", p.read("nodes/a/stiled.yaml")+"log-level: debug\n")
	has(t, p.printed(Renew(t.Context(), p.dir, nil)), "was undone", "stiled.yaml has been edited since")
	has(t, p.read("nodes/a/stiled.yaml"), "log-level: debug")
}

func TestInterruptedCreateLeavesNothing(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	_, err := Create(&interruption{context.Background(), 15, func() {}}, filepath.Join(parent, "prod"), strings.Fields(three), "", nil)
	left, _ := os.ReadDir(parent)
	if err == nil || len(left) > 0 {
		t.Errorf("the error is %v, and %v is left", err, left)
	}
}

func TestWrongDirectories(t *testing.T) {
	t.Parallel()
	p := create(t, "a", "")
	renew := func() (string, error) { return Renew(t.Context(), p.dir, nil) }
	d, err := openDirectory(p.dir)
	ok(t, err)
	p.refuses(renew, "another stile setup")
	d.close()
	for content, want := range map[string]string{
		"": "damaged", "{}": "damaged", `{"format": 2, "nodes": 1}`: "later release",
		`{"nodes": [{"host": "a; true", "port": 1}]}`: "damaged", `{"nodes": [{"host": "a", "port": 1, "id": 16}]}`: "damaged",
	} {
		p.write(clusterFile, content)
		p.refuses(renew, want)
	}
	p.dir = filepath.Join(p.dir, "nodes")
	p.refuses(renew, "stile setup create")
	p.refuses(func() (string, error) { return Create(t.Context(), p.dir, []string{"a"}, "", nil) }, "not empty")
}

func TestAlertsAreThoseOfThePackages(t *testing.T) {
	original, err := os.ReadFile("../../../../../server/deploy/prometheus/alerts.yaml")
	ok(t, err)
	if string(original) != string(alerts) {
		t.Error("files/alerts.yaml is outdated: run make generate")
	}
}
