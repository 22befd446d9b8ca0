package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const chartDir = "helm/stile"

// custom is a custom resource. Its spec has only the fields that the chart may use.
type custom[Spec any] struct {
	metav1.TypeMeta
	Metadata metav1.ObjectMeta
	Spec     Spec
}

type certificateSpec struct {
	SecretName, CommonName        string
	IssuerRef                     struct{ Name, Kind, Group string }
	PrivateKey                    struct{ Algorithm, RotationPolicy string }
	Usages, DNSNames, IPAddresses []string
}

type monitorSpec struct {
	Selector  metav1.LabelSelector
	Endpoints []struct {
		Port, Interval, Scheme string
		Authorization          struct{ Credentials corev1.SecretKeySelector }
		TLSConfig              struct {
			ServerName string
			CA         struct{ Secret corev1.SecretKeySelector }
		}
		Relabelings []struct {
			Action, TargetLabel, Replacement string
			SourceLabels                     []string
		}
	}
}

// rendered has the objects that the chart makes of some values. An object that is left out is nil.
type rendered struct {
	set         appsv1.StatefulSet
	files       corev1.ConfigMap
	budget      policyv1.PodDisruptionBudget
	services    []corev1.Service
	secret      *corev1.Secret
	network     *networkingv1.NetworkPolicy
	certificate *custom[certificateSpec]
	monitor     *custom[monitorSpec]
	rules       *custom[object]
}

var kindLines = regexp.MustCompile(`(?m)^apiVersion: (.+)\nkind: (.+)$`)

// add reads an object strictly: a field that Kubernetes does not know is an error.
func (r *rendered) add(t *testing.T, doc string) {
	t.Helper()
	var service corev1.Service
	kind := kindLines.FindStringSubmatch(doc)
	into := map[string]any{
		"apps/v1 StatefulSet": &r.set, "v1 ConfigMap": &r.files, "policy/v1 PodDisruptionBudget": &r.budget, "v1 Service": &service,
		"v1 Secret": &r.secret, "networking.k8s.io/v1 NetworkPolicy": &r.network, "cert-manager.io/v1 Certificate": &r.certificate,
		"monitoring.coreos.com/v1 ServiceMonitor": &r.monitor, "monitoring.coreos.com/v1 PrometheusRule": &r.rules,
	}
	if kind == nil || into[kind[1]+" "+kind[2]] == nil {
		t.Fatalf("an unknown object:\n%s", doc)
	}
	err := yaml.UnmarshalStrict([]byte(doc), into[kind[1]+" "+kind[2]])
	if err != nil {
		t.Fatalf("%v:\n%s", err, doc)
	}
	if service.Name != "" {
		r.services = append(r.services, service)
	}
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err == nil {
			err = os.WriteFile(path, []byte(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// renderChart renders the release "stile" in the namespace "locks", once for each text of values. They become
// subcharts of one parent, because a start of Helm takes much longer than a rendering. Values without TLS
// get plaintext.
func renderChart(t *testing.T, values ...string) []rendered {
	t.Helper()
	parent := t.TempDir()
	output(t, "helm", "package", chartDir, "--version=1.0.0", "--destination="+filepath.Join(parent, "charts"))
	files := map[string]string{"Chart.yaml": "apiVersion: v2\nname: parent\nversion: 1.0.0\ndependencies:\n"}
	for i, text := range values {
		files["Chart.yaml"] += fmt.Sprintf("- {name: stile, version: 1.0.0, alias: c%d}\n", i)
		files["given.yaml"] += fmt.Sprintf("c%d: {plaintext: %t, %s}\n", i, !strings.Contains(text, "tls:"), text)
	}
	writeFiles(t, parent, files)
	text := output(t, "helm", "template", "stile", parent, "--namespace=locks", "--kube-version=1.30.0", "--values="+filepath.Join(parent, "given.yaml"))
	all := make([]rendered, len(values))
	for _, doc := range strings.Split(text, "---\n# Source: parent/charts/c")[1:] {
		var i int
		_, err := fmt.Sscanf(doc, "%d/", &i)
		if err != nil {
			t.Fatal(err)
		}
		all[i].add(t, "# "+doc)
	}
	return all
}
