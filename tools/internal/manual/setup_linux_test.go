package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

// TestSetup follows the steps that stile setup prints, with real nodes.
func TestSetup(t *testing.T) {
	t.Parallel()
	programs := buildPrograms(t)
	for name, test := range map[string]func(*testing.T, string){
		"the manual's cluster":  testClusterOfTheManual,
		"from one node in sync": testGrowingInSyncMode,
		"from one into quorum":  testGrowingIntoQuorumMode,
		"one laptop":            testLaptop,
		"the installer":         testInstaller,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, programs)
		})
	}
}

// setupCommand returns a command of stile setup as a page has it.
func setupCommand(t *testing.T, page, phrase string) string {
	t.Helper()
	return line(t, recipe(t, page, phrase), phrase)
}

// load makes calls one after the other, and notes their failures.
const load = `(while [ ! -e stop ]; do STILE_URL_FILE=prod/clients.url stile lock load -- true 2>>load.log || echo $? >>failures; echo >>calls; sleep 0.2; done) & loader=$!`

func testClusterOfTheManual(t *testing.T, programs string) {
	need.Program(t, "prometheus")
	need.Program(t, "promtool")
	l := newLAN(t, programs, 1, 2, 3, 9, 50)
	l.follow(setupCommand(t, "docs/cluster.md", "stile setup create prod"))
	l.must(`ssh ` + prometheusHost + ` 'promtool check rules /etc/prometheus/stile/alerts.yaml &&
		{ echo "global: {scrape_interval: 1s}"; cat /etc/prometheus/stile/job.yaml; } >/etc/prometheus/prometheus.yml &&
		(prometheus --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /var/lib/metrics >/var/lib/journal 2>&1 &)'`)
	isHeld := l.hold("door")
	l.must(load)

	// No later step may undo these.
	for _, host := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		l.must(`ssh ` + host + ` 'cd /etc/stile && echo "max-lease: 2h" >>stiled.yaml && echo second-secret-of-the-clients >>secrets/clients &&
			echo secret-of-the-search-team >secrets/search && printf "search:\n  secret-file: secrets/search\n  keys: [search/]\n" >>accounts.yaml'`)
	}

	const team = "STILE_URL_FILE=prod/accounts/billing.url "
	l.follow(setupCommand(t, "docs/accounts.md", "--keys billing/"))
	l.must(team + "stile lock billing/1 -- stile keys | grep billing/1")
	l.refuses(team+"stile lock search/1 -- true", "forbidden")

	l.must("cp prod/accounts/billing.url old.url")
	l.follow("stile setup account prod billing --new-secret")
	l.await("! STILE_URL_FILE=old.url stile lock billing/1 -- true")
	l.must(team + "stile lock billing/1 -- true")

	l.follow(setupCommand(t, "docs/security.md", "stile setup renew"))
	l.must("ssh 10.0.0.2 cat /etc/stile/secrets/node.pem | cmp - prod/nodes/10.0.0.2/secrets/node.pem")

	l.follow(setupCommand(t, "docs/cluster.md", "stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.9"))
	l.follow("stile setup nodes prod 10.0.0.2 10.0.0.9") // without the active node
	l.must("cp prod/accounts/billing.url old.url")
	l.follow("stile setup account prod billing --remove")
	l.await("! STILE_URL_FILE=old.url stile lock billing/1 -- true")

	l.must("touch stop && wait $loader && [ -s calls ] && [ ! -e failures ]")
	isHeld()
	l.must("ssh 10.0.0.2 grep -x \"'max-lease: 2h'\" /etc/stile/stiled.yaml")
	for _, host := range []string{"10.0.0.2", "10.0.0.9"} {
		l.must("ssh " + host + " 'cd /etc/stile && grep second-secret secrets/clients && grep search/ accounts.yaml && ! ls secrets/accounts/billing'")
		l.must("ssh " + host + " '! grep -rF -e " + strings.Split(l.must("cat prod/ca.key"), "\n")[2] + " /etc/stile'")
	}
	l.await(`promtool query instant http://` + prometheusHost + `:9090 'stile_ready == 1' | grep 10.0.0.9:5626`)
}

func testGrowingInSyncMode(t *testing.T, programs string) {
	l := newLAN(t, programs, 1, 2, 3, 9, 50)
	// The machine has run with the settings of the package.
	l.must("ssh 10.0.0.1 'systemctl restart stiled && stile acquire early --lease 1h'")
	l.follow(setupCommand(t, "docs/install.md", "stile setup create"))
	isHeld := l.hold("door")
	l.follow(setupCommand(t, "docs/cluster.md", "stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.3"))
	isHeld()
	l.must(load)
	replaceCA(l, "10.0.0.1", "10.0.0.2", "10.0.0.3")
	l.follow("stile setup nodes prod 10.0.0.9 10.0.0.3")
	l.must("touch stop && wait $loader && [ -s calls ] && [ ! -e failures ]")
	isHeld()
	l.must("STILE_URL_FILE=prod/clients.url stile holder early")
}

// replaceCA takes the steps of docs/security.md.
func replaceCA(l *lan, hosts ...string) {
	changeCAFiles := func(redirection string) {
		l.must("for file in $(find prod -name ca.pem); do cat new/ca.pem " + redirection + " $file; done")
		for _, host := range hosts {
			l.must("sh prod/installer.sh nodes/" + host + " secrets/ca.pem | ssh " + host + " sudo sh")
		}
		l.must("sh prod/installer.sh prometheus ca.pem | ssh " + prometheusHost + " sudo sh")
	}
	l.must("stile setup create new localhost")
	changeCAFiles(">>")
	l.must(`sed -i "s/$/,$(cut -d = -f 2 new/clients.url)/" prod/*.url`)
	l.must("cp new/ca.key prod/")
	l.follow("stile setup renew prod")
	changeCAFiles(">")
	l.await("STILE_TLS_CA=new/ca.pem STILE_URL_FILE=prod/operators.url stile status")
	l.must(`sed -i "s/ca=.*,/ca=/" prod/*.url`)
}

func testGrowingIntoQuorumMode(t *testing.T, programs string) {
	l := newLAN(t, programs, 1, 2, 3, 50)
	const status = "STILE_URL_FILE=prod/operators.url stile status"
	l.follow("stile setup create prod 10.0.0.1")
	isHeld, hasRun := l.hold("door"), runOnce(l)
	advice := strings.Join(strings.Fields(l.must("stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.3")), " ")
	commands := regexp.MustCompile(`stile setup nodes prod [\d. ]+--replication \w+`).FindAllString(advice, -1)
	if len(commands) != 2 {
		t.Fatalf("want the way back, and the way to quorum mode: %s", advice)
	}
	l.follow(commands[0])
	l.follow(commands[1])
	l.must(status + " | grep 'elected by a majority'")
	isHeld()
	hasRun()
	for _, mode := range []string{"async", "sync"} {
		l.follow("stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.3 --replication " + mode)
		l.must(status + " | grep -w " + mode)
	}

	isHeld, hasRun = l.hold("door"), runOnce(l)
	l.must("STILE_URL_FILE=prod/operators.url stile handoff 10.0.0.3") // the steps must not count on the first node being active
	l.follow("stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.3 --replication quorum")
	isHeld()
	hasRun()
}

// runOnce runs a job, and returns a function that checks that the job is skipped.
func runOnce(l *lan) (check func()) {
	const job = "STILE_URL_FILE=prod/clients.url stile once payout --every 24h -- touch paid"
	l.must(job + " && rm paid")
	return func() {
		l.t.Helper()
		l.must(job + " && [ ! -e paid ]")
	}
}

func testLaptop(t *testing.T, programs string) {
	l := newLAN(t, programs)
	l.must(`mkdir "my (new) laptop's" && cd "my (new) laptop's"`)
	l.follow("stile setup create prod localhost --replication quorum")
	l.must("promtool check config prod/prometheus/job.yaml")
	isHeld := l.hold("door")
	l.follow("stile setup nodes prod localhost 127.0.0.1:7000 [::1]:7000")
	l.follow("stile setup nodes prod 127.0.0.1:7000 [::1]:7000 localhost:7002")
	isHeld()
	l.must(`[ "$(ss -Hltn | grep -cE ' (127\.0\.0\.1|\[::1\]):(700[0-3]) ')" = 6 ] && [ "$(ss -Hltn | wc -l)" = 6 ]`)
}

func testInstaller(t *testing.T, programs string) {
	l := newLAN(t, programs, 1, 2)
	install := func(parts string) string {
		return "sh prod/installer.sh nodes/10.0.0.1 " + parts + " | ssh 10.0.0.1 sudo sh"
	}
	const checksum = "ssh 10.0.0.1 'tar -C /etc/stile -cO --sort name --mtime @0 . | cksum'"
	refuses := func(command, words string) {
		t.Helper()
		before := l.must(checksum)
		l.refuses(command, words)
		if l.must(checksum) != before {
			t.Errorf("%s has changed the node's files", command)
		}
	}
	l.must("stile setup create prod 10.0.0.1 10.0.0.2 && stile setup account prod billing --keys billing/")
	refuses(install("secrets/node.pem"), "First install the whole folder")
	refuses("sh prod/installer.sh nodes/10.0.0.1 | sed '$d' | ssh 10.0.0.1 sudo sh", "rror")
	refuses("sh prod/installer.sh nodes/10.0.0.1", "has secrets")
	l.must(install("") + " && " + install(""))
	l.must(`[ -z "$(ssh 10.0.0.1 find /etc/stile -type f ! -perm 640)" ]`)

	refuses("sh prod/installer.sh nodes/10.0.0.2 | ssh 10.0.0.1 sudo sh", "exists with other content")
	refuses("sh prod/installer.sh nodes/10.0.0.2 secrets/node.pem | ssh 10.0.0.1 sudo sh", "The node refuses")
	refuses("sh prod/installer.sh nodes/10.0.0.7 | ssh 10.0.0.1 sudo sh", "no folder")
	refuses(install("secrets/node.pen"), "can't read")
	refuses(install("../../ca.key"), "must be a path in the folder")

	const account = "secrets/accounts/billing accounts.yaml:billing"
	l.must(install(account) + " && " + install(account))
	l.must(`ssh 10.0.0.1 'echo "  max-held: 5" >>/etc/stile/accounts.yaml'`)
	refuses(install(account), "other settings for billing")
	l.must("ssh 10.0.0.1 'echo the-secret-after-a-leak >/etc/stile/secrets/accounts/billing'")
	l.must("stile setup account prod billing --new-secret")
	refuses(install("secrets/accounts/billing"), "has a secret that the folder's file lacks")
	l.must("stile setup account prod x.key --keys x/ && " + install("secrets/accounts/x.key accounts.yaml:x.key"))
	l.must("ssh 10.0.0.1 'echo a-second-secret-of-the-team >>/etc/stile/secrets/accounts/x.key'")
	l.must("stile setup account prod x.key --new-secret")
	refuses(install("secrets/accounts/x.key"), "has a secret that the folder's file lacks")

	// An operator may write the list in another style.
	l.must(`ssh 10.0.0.1 "sed -i 's/^peers:.*/peers:\r\n- 10.0.0.1:5625\r\n\r\n- 10.0.0.2:5625\r\n# ours/' /etc/stile/stiled.yaml"`)
	l.must("stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.3 && " + install("stiled.yaml:peers"))
	l.must(`ssh 10.0.0.1 "grep '^# ours' /etc/stile/stiled.yaml && grep 10.0.0.3 /etc/stile/stiled.yaml"`)
}
