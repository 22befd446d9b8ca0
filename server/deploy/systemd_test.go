package deploy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.FromSlash(name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// stiled needs five descriptors for a connection if all its ports are on, and keeps 256 for itself.
func TestUnitAllowsTheDefaultConnections(t *testing.T) {
	limit := regexp.MustCompile(`(?m)^LimitNOFILE=(\d+)$`).FindStringSubmatch(read(t, "systemd/stiled.service"))
	if limit == nil {
		t.Fatal("the unit has no LimitNOFILE")
	}
	files, err := strconv.Atoi(limit[1])
	needed := 5*settings(t, nil, nil, strings.NewReplacer()).MaxConnections + 256
	if err != nil || files < needed {
		t.Errorf("%s, want at least %d", limit[0], needed)
	}
}

func TestExampleSettings(t *testing.T) {
	example := read(t, "systemd/stiled.yaml")
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "stiled.yaml")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	c := settings(t, []string{"--config", write(example)}, nil, strings.NewReplacer())
	if c.Listen != "127.0.0.1:5625" || c.StateDir != "/var/lib/stile" || len(c.Warnings) > 0 {
		t.Errorf("as it is, the example is %+v", c)
	}

	if c.Replication != "sync" || strings.Contains(example, "\nreplication:") {
		t.Errorf("the example names the mode %s, and not the default", c.Replication)
	}
	durable := strings.Replace(example, "\n#replication:", "\nreplication:", 1)
	c = settings(t, []string{"--config", write(durable)}, nil, strings.NewReplacer())
	if c.Replication != "quorum" || len(c.Warnings) > 0 {
		t.Errorf("with its line for quorum mode, the example is %+v", c)
	}

	// Enable the settings that are commented out: the lines that begin with # and no
	// space.
	all := regexp.MustCompile(`(?m)^listen: .*\n`).ReplaceAllString(example, "")
	all = regexp.MustCompile(`(?m)^#(\S|  - )`).ReplaceAllString(all, "$1")
	dir := secrets(t)
	issue(t, dir, names{"node.pem", "node.key", "ca.pem"}, "10.0.0.1")
	all = strings.ReplaceAll(all, ": /etc/stile/secrets/", ": "+dir+"/")
	// The file of accounts is the entry in the comment.
	entry := regexp.MustCompile(`(?m)^#   billing:\n(#     .*\n)+`).FindString(all)
	if err := os.WriteFile(filepath.Join(dir, "billing"), []byte("secret-of-billing\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	all = strings.Replace(all, "/etc/stile/accounts.yaml", write(strings.ReplaceAll(entry, "#   ", "")), 1)
	all = strings.Replace(all, "audit-log: /var/log/stile/", "audit-log: "+dir+"/", 1)
	c = settings(t, []string{"--config", write(all)}, nil, strings.NewReplacer())
	member(t, c, 0)
	if c.Accounts.BySecret([]byte("secret-of-billing")) == nil || c.AuditLog != dir+"/audit.jsonl" || len(c.AuditPrefixes) != 1 {
		t.Errorf("it lacks the account or the audit log: %+v", c)
	}
	if c.StartupTimeout.Seconds() != 30 {
		t.Errorf("the startup timeout is %v", c.StartupTimeout)
	}
	if c.TLS == nil {
		t.Error("no TLS is spoken")
	}
	// The commands in the comments use the same files as the settings.
	for _, m := range regexp.MustCompile(`(?:install -m 640 -g stile \S+) /etc/stile/secrets/(\S+)`).FindAllStringSubmatch(example, -1) {
		if !strings.Contains(example, ": /etc/stile/secrets/"+m[1]+"\n") {
			t.Errorf("it says how to make the secret %s, and no setting is it", m[1])
		}
	}
}

// names are those of files that issue writes.
type names struct{ cert, key, authority string }

// issue writes an authority and the certificate of a node with these hosts.
func issue(t *testing.T, dir string, files names, hosts ...string) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	// One certificate is its own authority.
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(365 * 24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	must(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	for name, block := range map[string]*pem.Block{
		files.cert: {Type: "CERTIFICATE", Bytes: der}, files.authority: {Type: "CERTIFICATE", Bytes: der},
		files.key: {Type: "PRIVATE KEY", Bytes: private},
	} {
		must(os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o640))
	}
}

// unit are the settings of the service, by name.
func unit(t *testing.T) map[string][]string {
	t.Helper()
	set := map[string][]string{}
	for line := range strings.Lines(read(t, "systemd/stiled.service")) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			set[key] = append(set[key], value)
		}
	}
	return set
}

func TestUnit(t *testing.T) {
	unit := unit(t)
	for key, want := range map[string]string{
		"Type": "notify", "ExecStart": "/usr/bin/stiled --config /etc/stile/stiled.yaml",
		"StateDirectory": "stile", "LogsDirectory": "stile",
		// systemd restarts the node without limit, unless its settings are wrong.
		"StartLimitIntervalSec": "0", "Restart": "on-failure", "RestartPreventExitStatus": "2",
	} {
		if len(unit[key]) != 1 || unit[key][0] != want {
			t.Errorf("%s is %q, want %q", key, unit[key], want)
		}
	}
	reload := []string{unit["ExecStart"][0] + " --check", "/bin/kill -HUP $MAINPID"}
	if !slices.Equal(unit["ExecReload"], reload) {
		t.Errorf("ExecReload is %q, want %q", unit["ExecReload"], reload)
	}
	// The unit must ask for notifications; server/e2e tests them.
	if len(unit["WatchdogSec"]) != 1 {
		t.Error("there is no watchdog")
	}
	// A reload reads the secrets as that user. Credentials would be those of the start.
	if len(unit["DynamicUser"])+len(unit["LoadCredential"]) > 0 {
		t.Error("a reload would have it read the secrets of its start")
	}
	user := regexp.MustCompile(`(?m)^u (\S+) - ".*" (\S+)$`).FindStringSubmatch(read(t, "systemd/sysusers.conf"))
	if user == nil {
		t.Fatal("sysusers.conf makes no user")
	}
	for key, want := range map[string]string{"User": user[1], "Group": user[1], "StateDirectory": filepath.Base(user[2])} {
		if len(unit[key]) != 1 || unit[key][0] != want {
			t.Errorf("%s is %q; sysusers.conf makes %q", key, unit[key], user)
		}
	}
}

func TestUserIsMade(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("systemd needs Linux")
	}
	sysusers := []string{need.Program(t, "systemd-sysusers")}
	if os.Getuid() != 0 {
		if !need.InCI() {
			t.Skip("systemd-sysusers needs root")
		}
		sysusers = []string{"sudo", "-n", sysusers[0]}
	}
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	conf, err := filepath.Abs("systemd/sysusers.conf")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(root, "etc"), 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(sysusers[0], append(sysusers[1:], "--root="+root, conf)...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if passwd := read(t, filepath.Join(root, "etc/passwd")); !regexp.MustCompile(`(?m)^stile:x:\d+:\d+:[^:]*:/var/lib/stile:.*/nologin$`).MatchString(passwd) {
		t.Errorf("the users are\n%s", passwd)
	}
	if group := read(t, filepath.Join(root, "etc/group")); !regexp.MustCompile(`(?m)^stile:x:\d+:$`).MatchString(group) {
		t.Errorf("the groups are\n%s", group)
	}
}

// The service manager itself reads the unit, where there is one. With the program
// in another place: systemd-analyze wants that it exists.
func TestUnitIsUnderstood(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("systemd needs Linux")
	}
	analyze := need.Program(t, "systemd-analyze")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	unit := strings.ReplaceAll(read(t, "systemd/stiled.service"), "/usr/bin/stiled", program)
	unit = regexp.MustCompile(`(?m)^Documentation=man:\S+ `).ReplaceAllString(unit, "Documentation=") // not installed
	name := filepath.Join(t.TempDir(), "stiled.service")
	if err := os.WriteFile(name, []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(analyze, "verify", "--man=no", name).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
	out, err := exec.Command(analyze, "security", "--offline=yes", "--threshold=20", name).CombinedOutput()
	if err != nil {
		t.Errorf("the unit is exposed by more than 2.0:\n%s", out)
	}
}
