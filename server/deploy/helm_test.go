package deploy

import (
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

func TestChartLint(t *testing.T) {
	var last []string
	for _, choices := range slices.Concat(chartFeatures, chartOptions) {
		last = append(last, choices[len(choices)-1])
	}
	for _, values := range []string{"plaintext: true", strings.Join(last, ", ")} {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{"values.yaml": "{" + values + "}"})
		output(t, "helm", "lint", "--strict", chartDir, "--values="+dir+"/values.yaml")
	}
}

// Some tools copy only the chart's folder, or drop links.
func TestChartIsCompleteByItself(t *testing.T) {
	err := filepath.WalkDir(chartDir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type()&fs.ModeSymlink != 0 {
			t.Errorf("%s is a link", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if read(t, chartDir+"/files/alerts.yaml") != read(t, "prometheus/alerts.yaml") {
		t.Error("the chart has other alerts than prometheus/alerts.yaml: edit that file, and run make generate")
	}
}

// The chart has all alerts, and each looks only at the nodes of its release.
func TestChartAlerts(t *testing.T) {
	rules := renderChart(t, "serviceMonitor: {enabled: true}, prometheusRule: {enabled: true}")[0].rules.Spec
	checked := output(t, "promtool", "check", "rules", yamlFile(t, rules))
	want := fmt.Sprintf(" %d rules found", strings.Count(read(t, "prometheus/alerts.yaml"), " expr:"))
	if !strings.Contains(checked, want) {
		t.Errorf("%s\nwant%s", checked, want)
	}
	metrics := regexp.MustCompile(`\b(up|(stile|process|go)_\w+)\b(\{[^}]*\})?`)
	for _, group := range rules["groups"].([]any) {
		for _, rule := range group.(object)["rules"].([]any) {
			for _, metric := range metrics.FindAllString(rule.(object)["expr"].(string), -1) {
				if !strings.Contains(metric, `job="locks/stile"`) {
					t.Errorf("%s looks at %s", rule.(object)["alert"], metric)
				}
			}
		}
	}
}

func TestChartRestartsOnlyWhenNeeded(t *testing.T) {
	all := renderChart(t, "", "leaving: 2", "replicas: 5", "settings: {max-lease: 1h}", "accounts: {a: {keys: [a/]}}", "accounts: {b: {keys: [b/]}}")
	restarts := func(from, to int) bool {
		return !reflect.DeepEqual(all[from].set.Spec.Template, all[to].set.Spec.Template)
	}
	if !restarts(2, 1) || !restarts(0, 3) {
		t.Error("other peers or settings restart no pod")
	}
	if restarts(1, 0) || restarts(4, 5) {
		t.Error("the end of leaving nodes, or another account, restarts the pods")
	}
	three, leaving, five := all[0].files.Data, all[1].files.Data, all[2].files.Data
	if leaving["stile-2.yaml"] != three["stile-2.yaml"] || leaving["stile-3.yaml"] != five["stile-3.yaml"] || *all[1].set.Spec.Replicas != 5 {
		t.Errorf("want the new list for the nodes that stay, and the old list for the others: %v", leaving)
	}
}

func TestChartStartsTheFirstNodeAlone(t *testing.T) {
	all := renderChart(t, "mode: sync, firstNodeOnly: true", "mode: sync")
	first, grown := all[0], all[1]
	if *first.set.Spec.Replicas != 1 || !strings.Contains(first.files.Data["stile-0.yaml"], "stile-2.locks.svc") {
		t.Errorf("want one pod with the list of three, got %d with %s", *first.set.Spec.Replicas, first.files.Data["stile-0.yaml"])
	}
	if !reflect.DeepEqual(first.set.Spec.Template, grown.set.Spec.Template) {
		t.Error("the first pod restarts while the empty pods start")
	}
}

// wantTemplateError renders a chart with plaintext, unless the values turn that off. An empty text wants no error.
func wantTemplateError(t *testing.T, dir, values, text string) {
	t.Helper()
	said, err := exec.CommandContext(t.Context(), need.Program(t, "helm"), "template", "stile", dir, "--kube-version=1.30.0", "--set=plaintext=true,"+values).CombinedOutput()
	if (err != nil) != (text != "") || !strings.Contains(string(said), text) {
		t.Errorf("%s: want the error %q, got %v: %.500s", values, text, err, said)
	}
}

func TestChartRefusesValues(t *testing.T) {
	for values, text := range map[string]string{
		"replicaCount=5":                        "replicaCount",
		"mode=raft":                             "quorum",
		"replicas=8":                            "replicas",
		"resources.limits.memory=512m":          "memory",
		"accounts.a.key={a/}":                   "key",
		"fullnameOverride=1st":                  "set fullnameOverride",
		"tls.enabled=true":                      "set either tls.existingSecret or",
		"plaintext=false":                       "choose how secrets cross the network",
		"tls.enabled=true,tls.existingSecret=a": "exclude each other",
		"settings.plaintext=true":               "settings.plaintext is decided by the chart",
		"tls.existingSecret=a":                  "set tls.enabled=true",
		"accounts.a.max-held=5":                 "give it keys or watch",
		"accounts.a.max-held=0":                 "minimum",
		"accounts.a.max-lease=30s":              "at least 1m",
		"accounts.a.max-hold=1M":                "at least 1s",
		"accounts.a.max_lease=59 s":             "at least 1m",
		"accounts.a.max-lease=99999d":           "at least 1m",
		"settings.log_format=text":              "settings.log-format and settings.log_format are one setting",
		"settings.TLS_CA=a":                     "settings.TLS_CA is decided by the chart",
		"podSecurityContext.runAsUser=0":        "runAsNonRoot=false",
		"accounts.a.certificate=a":              "set tls.clientCertificates=true",
		"settings.replication=sync":             "settings.replication is decided by the chart",
		"firstNodeOnly=true":                    "only for sync mode",
		"mode=sync,leaving=1":                   "only for quorum mode",
		"leaving=3":                             "less than replicas",
		"service.nodePort=30625":                "set service.type",
		"http.enabled=true,http.port=5625":      "are the same",
		"prometheusRule.enabled=true":           "set serviceMonitor.enabled=true",
	} {
		wantTemplateError(t, chartDir, values, text)
	}
}

func TestChartAcceptsOtherSpellings(t *testing.T) {
	const account = "accounts.a.keys={a/},accounts.a.max_held=5,accounts.a.maxLease=1d,accounts.a.max-hold=0.5 S 500ms"
	wantTemplateError(t, chartDir, "settings.history=false,settings.max_lease=2d,"+account, "")
}

// Helm deletes a Secret that an upgrade leaves out. This copy of the chart takes the cluster's Secret from its values.
func TestChartKeepsItsSecretAsTheExistingOne(t *testing.T) {
	const accounts = "accounts: {shop: {keys: [shop/]}}"
	stored := renderChart(t, accounts)[0].secret
	stored.Annotations = map[string]string{"meta.helm.sh/release-name": "stile", "meta.helm.sh/release-namespace": "locks"} // Helm adds them
	const lookup = `lookup "v1" "Secret" .Release.Namespace (include "stile.secret" .)`
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"Chart.yaml":            read(t, chartDir+"/Chart.yaml"),
		"values.yaml":           strings.Replace(read(t, chartDir+"/values.yaml"), "accounts: {}", accounts, 1) + read(t, yamlFile(t, object{"stored": stored})),
		"templates/_names.tpl":  read(t, chartDir+"/templates/_names.tpl"),
		"templates/secret.yaml": strings.Replace(read(t, chartDir+"/templates/secret.yaml"), lookup, `required "forbidden" .Values.stored`, 1),
	})
	for values, want := range map[string]string{
		"existingSecret=":      "generated",
		"existingSecret=stile": "kept",
		"existingSecret=copy":  "left out",
		`existingSecret=stile,stored.metadata.annotations.meta\.helm\.sh/release-name=other`:      "left out",
		`existingSecret=stile,stored.metadata.annotations.meta\.helm\.sh/release-namespace=other`: "left out",
		"existingSecret=stile,accounts=null":                                                      "kept",
		"existingSecret=unreadable,stored=null":                                                   "left out",
		`existingSecret=stile,stored.metadata.labels.helm\.sh/chart=stile-parent-1.0.0`:           "left out",
	} {
		text := output(t, "helm", "template", "stile", dir, "--namespace=locks", "--kube-version=1.30.0", "--set="+values)
		got := "left out"
		if strings.Contains(text, "kind: Secret") {
			var r rendered
			r.add(t, text)
			got = map[string]string{"": "generated", "keep": "kept"}[r.secret.Annotations["helm.sh/resource-policy"]]
			if !reflect.DeepEqual(r.secret.Data, stored.Data) {
				t.Errorf("%s changes the secrets", values)
			}
		}
		if got != want {
			t.Errorf("with %s the Secret is %s, want %s", values, got, want)
		}
	}
}

// `helm template` looks nothing up, so this chart takes the cluster's StatefulSet from its values.
func TestChartRefusesChanges(t *testing.T) {
	sets := renderChart(t, "replicas: 5", "leaving: 2", "replicas: 5, mode: sync",
		"replicas: 1, mode: sync", "mode: sync, firstNodeOnly: true", "replicas: 1")
	const rolledOut = "set.status.updatedReplicas=5,set.status.readyReplicas=5"
	const listens = "mode=sync,set.status.updateRevision=new,pod.metadata.labels.controller-revision-hash=new," +
		"pod.status.containerStatuses[0].name=stiled,pod.status.containerStatuses[0].started=true"
	for i, cases := range []map[string]string{{
		"replicas=7":                    "",
		"leaving=2":                     "",
		"replicas=3":                    "first `--set replicas=3,leaving=2 --wait`",
		"replicas=2":                    "take smaller steps",
		"replicas=5,mode=sync":          "mode=sync needs a stop",
		"replicas=5,tls.enabled=true":   "a change needs a stop",
		"mode=sync,set.spec.replicas=0": "",
	}, {
		"replicas=5":                             "",
		rolledOut:                                "",
		rolledOut + ",set.metadata.generation=2": "may still count",
		"set.status.readyReplicas=5":             "scale statefulset stile --replicas=3`",
	}, {
		"mode=sync,replicas=2":         "",
		"mode=sync,replicas=1":         "replicas=1 needs a stop",
		"mode=sync,firstNodeOnly=true": "would stop all but one",
	}, {
		"mode=sync,replicas=1":         "",
		"mode=sync,firstNodeOnly=true": "",
		listens:                        "first `--set replicas=3,firstNodeOnly=true`",
	}, {
		listens:                                "",
		"mode=sync,replicas=1":                 "",
		"mode=sync":                            "doesn't listen",
		listens + ",set.metadata.generation=2": "doesn't listen",
		listens + ",set.status.updateRevision=newer":               "doesn't listen",
		listens + ",pod.status.containerStatuses[0].started=false": "doesn't listen",
	}, {
		"replicas=3": "replicas=3 needs a stop",
	}} {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{
			"Chart.yaml":            read(t, chartDir+"/Chart.yaml"),
			"values.yaml":           read(t, chartDir+"/values.yaml") + read(t, yamlFile(t, object{"set": sets[i].set, "pod": object{}})),
			"templates/_checks.tpl": read(t, chartDir+"/templates/_checks.tpl"),
			"templates/check.yaml":  `{{ include "stile.checkChange" (list .Values .Values.set .Values.pod) }}`,
		})
		for values, text := range cases {
			wantTemplateError(t, dir, values, text)
		}
	}
}
