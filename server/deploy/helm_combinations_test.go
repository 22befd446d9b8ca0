package deploy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// chartFeatures are rendered in every combination. An empty choice is the default.
var chartFeatures = [][]string{
	{"", "mode: sync", "mode: async"},
	{"", "tls: {enabled: true, existingSecret: own-tls}", "tls: {enabled: true, existingSecret: own-tls, clientCertificates: true}",
		"tls: {enabled: true, certManager: {issuerRef: {name: ca}, dnsNames: ['*.example'], ipAddresses: [192.0.2.1]}}",
		"tls: {enabled: true, certManager: {issuerRef: {name: ca}}, clientCertificates: true}"},
	{"", "http: {enabled: true}"},
	{"", "accounts: {billing: {keys: [billing/], watch: [leaders/], max-held: 1000000, max-waiting: 9, max-connections: 9, max-lease: 1h, max-hold: 2h}}"},
	{"", "serviceMonitor: {enabled: true}", "serviceMonitor: {enabled: true, labels: {a: b}}, prometheusRule: {enabled: true, labels: {a: b}}"},
}

// chartOptions would multiply these combinations by thousands. So each choice here meets each other choice at least once.
var chartOptions = [][]string{
	{"", "replicas: 1", "replicas: 7"},
	{"", "existingSecret: own-secrets"},
	{"", "service: {enabled: false}", "service: {type: LoadBalancer, nodePort: 30625, annotations: {a: b}, loadBalancerSourceRanges: [192.0.2.0/24]}"},
	{"", "networkPolicy: {enabled: false}", "networkPolicy: {clients: [{podSelector: {}}], admin: [{ipBlock: {cidr: 192.0.2.0/24}}]}"},
	{"", "spread: {machines: required, zones: required}", "spread: {machines: none, zones: none}"},
	{"", "podSecurityContext: {runAsUser: 1000730000}", "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}"},
	{"", "storage: {size: 8Gi, className: fast}, resources: {limits: {memory: 2.5Gi}}, settings: {max-held: 20000000}"},
	{"", "podLabels: {a: b}, podAnnotations: {a: b}, nodeSelector: {a: b}, tolerations: [{operator: Exists}], imagePullSecrets: [{name: a}], " +
		"priorityClassName: high, serviceAccountName: a, dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1]}, " +
		"affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}}"},
}

func chartCombinations(t *testing.T) (values []string) {
	rows := [][]string{nil}
	for _, choices := range chartFeatures {
		var longer [][]string
		for _, row := range rows {
			for _, choice := range choices {
				longer = append(longer, append(slices.Clone(row), choice))
			}
		}
		rows = longer
	}
	fixed := rand.New(rand.NewPCG(1, 1))
	for i := range rows {
		for _, choices := range chartOptions {
			rows[i] = append(rows[i], choices[fixed.IntN(len(choices))])
		}
		given := slices.DeleteFunc(slices.Clone(rows[i]), func(choice string) bool { return choice == "" })
		values = append(values, strings.Join(given, ", "))
	}
	all := slices.Concat(chartFeatures, chartOptions)
	for a := range all {
		for b := range a {
			pairs := map[[2]string]bool{}
			for _, row := range rows {
				pairs[[2]string{row[a], row[b]}] = true
			}
			if len(pairs) != len(all[a])*len(all[b]) {
				t.Fatalf("not all of %q meet all of %q: change the seed", all[a], all[b])
			}
		}
	}
	return append(values, "")
}

func TestChartCombinations(t *testing.T) {
	values := chartCombinations(t)
	for i, r := range renderChart(t, values...) {
		passed := t.Run(fmt.Sprint(i), func(t *testing.T) {
			c := combination{t, r, values[i]}
			c.checkNode()
			c.checkPod()
			c.checkNetwork()
			c.checkMonitoring()
		})
		if !passed {
			t.Fatalf("the values were {%s}", values[i])
		}
	}
}

type combination struct {
	*testing.T
	rendered
	values string
}

func (c combination) has(text string) bool { return strings.Contains(c.values, text) }

func (c combination) want(what string, got, want any) {
	c.Helper()
	if got != want {
		c.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// mount writes the pod's volumes below a directory, and returns what moves the pod's paths there.
func (c combination) mount(pod string) *strings.Replacer {
	dir := c.TempDir()
	moved := strings.NewReplacer("/etc/stile/", dir+"/etc/stile/", "$(POD_NAME)", pod)
	spec := c.set.Spec.Template.Spec
	for _, volume := range spec.Volumes {
		mounts := spec.Containers[0].VolumeMounts
		at := dir + mounts[slices.IndexFunc(mounts, func(m corev1.VolumeMount) bool { return m.Name == volume.Name })].MountPath
		files := map[string]string{}
		var hosts []string
		switch {
		case volume.ConfigMap != nil && volume.ConfigMap.Name == c.files.Name:
			for name, text := range c.files.Data {
				files[name] = moved.Replace(text)
			}
		case c.secret != nil && volume.Secret.SecretName == c.secret.Name:
			for name, text := range c.secret.Data {
				files[name] = string(text)
			}
		case volume.Secret.SecretName == "own-secrets":
			for _, name := range []string{"clients", "admin", "read", "cluster", "account-billing"} {
				files[name] = "a-long-secret-of-" + name
			}
		case c.certificate != nil && volume.Secret.SecretName == c.certificate.Spec.SecretName:
			hosts, files["tls.crt"] = c.certificate.Spec.DNSNames, ""
		case volume.Secret.SecretName == "own-tls":
			hosts, files["tls.crt"] = []string{pod + ".locks.svc"}, ""
		default:
			c.Fatalf("nothing provides %v", volume)
		}
		writeFiles(c.T, at, files)
		if hosts != nil {
			issue(c.T, at, names{"tls.crt", "tls.key", "ca.crt"}, hosts...)
		}
	}
	return moved
}

// checkNode lets stiled read what the last pod gets.
func (c combination) checkNode() {
	pods := int(*c.set.Spec.Replicas)
	pod := fmt.Sprintf("stile-%d", pods-1)
	stiled := c.set.Spec.Template.Spec.Containers[0]
	env := map[string]string{}
	for _, variable := range stiled.Env {
		env[variable.Name] = variable.Value
	}
	node := settings(c.T, stiled.Args, env, c.mount(pod))
	c.want("warnings", strings.Join(node.Warnings, "\n"), "")
	c.want("three nodes", pods == 3, !c.has("replicas"))
	c.want("the address", node.Advertise, pod+".locks.svc:5625")
	if pods > 1 {
		c.want("peers", len(node.PeerList), pods)
		c.want("the position", node.Self, pods-1)
		c.want("cluster secrets", len(node.ClusterSecret.All()), 1)
	}
	c.want("quorum mode", node.Replication == "quorum", !c.has("mode"))
	c.want("sync mode", node.Replication == "sync", c.has("mode: sync"))
	c.want("TLS", node.TLS != nil, c.has("tls"))
	c.want("plaintext", node.Plaintext, !c.has("tls"))
	c.want("mTLS", node.TLSClientCA != "", c.has("clientCertificates"))
	c.want("HTTP", node.HTTP == ":5627", c.has("http"))
	c.want("forwarding", slices.Contains(stiled.Args, "--listen-forward=:5628"), !c.has("service: {enabled: false"))
	c.want("accounts", node.AccountsFile != "", c.has("accounts"))
	c.want("further settings", node.MaxHeld == 20000000, c.has("settings: {max-held"))
	c.want("the audit log", node.AuditLog == "/dev/stdout", c.has("audit-log"))
	c.want("generated secrets", c.secret != nil, !c.has("own-secrets"))
	c.want("GOMEMLIMIT", env["GOMEMLIMIT"], fmt.Sprint(stiled.Resources.Limits.Memory().Value()/8*7))
	toStop := *c.set.Spec.Template.Spec.TerminationGracePeriodSeconds - stiled.Lifecycle.PreStop.Sleep.Seconds
	c.want("time to stop", float64(toStop) > node.StopTimeout.Seconds(), true)
}

func (c combination) checkPod() {
	pod := c.set.Spec.Template.Spec
	stiled := pod.Containers[0]
	for _, probe := range []*corev1.Probe{stiled.StartupProbe, stiled.ReadinessProbe, stiled.LivenessProbe} {
		c.want("a probe with HTTPS", probe.HTTPGet.Scheme == corev1.URISchemeHTTPS, c.has("tls"))
	}
	user := pod.SecurityContext.RunAsUser
	c.want("no user id", user == nil, c.has("runAsUser: null"))
	c.want("another user id", user != nil && *user == 1000730000, c.has("1000730000"))
	c.want("a storage class", c.set.Spec.VolumeClaimTemplates[0].Spec.StorageClassName != nil, c.has("className"))
	c.want("tolerations", len(pod.Tolerations) > 0, c.has("tolerations"))

	var required, preferred string
	if apart := pod.Affinity.PodAntiAffinity; apart != nil {
		required, preferred = fmt.Sprint(apart.RequiredDuringSchedulingIgnoredDuringExecution), fmt.Sprint(apart.PreferredDuringSchedulingIgnoredDuringExecution)
	}
	c.want("machines preferred", strings.Contains(preferred, corev1.LabelHostname), !c.has("spread"))
	c.want("machines required", strings.Contains(required, corev1.LabelHostname), c.has("machines: required"))
	c.want("the user's affinity", strings.Contains(required, "rack"), c.has("rack"))
	c.want("no zones", len(pod.TopologySpreadConstraints) == 0, c.has("zones: none"))
	c.want("zones required", strings.Contains(fmt.Sprint(pod.TopologySpreadConstraints), "DoNotSchedule"), c.has("zones: required"))
}

// selected counts the pods that have the labels.
func (c combination) selected(selector map[string]string) (count int32) {
	for i := range *c.set.Spec.Replicas {
		own := labels.Set(maps.Clone(c.set.Spec.Template.Labels))
		own["statefulset.kubernetes.io/pod-name"] = fmt.Sprintf("stile-%d", i)
		if len(selector) > 0 && labels.SelectorFromSet(selector).Matches(own) {
			count++
		}
	}
	return count
}

func (c combination) checkNetwork() {
	pods := *c.set.Spec.Replicas
	c.want("pods of the set", c.selected(c.set.Spec.Selector.MatchLabels), pods)
	c.want("pods of the budget", c.selected(c.budget.Spec.Selector.MatchLabels), pods)
	ports := map[string]int32{}
	for _, port := range c.set.Spec.Template.Spec.Containers[0].Ports {
		ports[port.Name] = port.ContainerPort
	}
	ofNodes, ofClients := int32(0), false
	for _, s := range c.services {
		for _, port := range s.Spec.Ports {
			c.want(s.Name+" leads to a port", ports[port.TargetPort.StrVal] != 0, true)
		}
		c.want(s.Name+" has pods that are not ready", s.Spec.PublishNotReadyAddresses, s.Name != "stile")
		c.want(s.Name+" is in the certificate", c.certificate != nil && slices.Contains(c.certificate.Spec.DNSNames, s.Name+".locks.svc"), c.has("certManager"))
		switch s.Name {
		case "stile":
			ofClients = true
			c.want("pods for clients", c.selected(s.Spec.Selector), pods)
			c.want("the port for clients", ports[s.Spec.Ports[0].TargetPort.StrVal], int32(5628))
			c.want("a port for HTTP", len(s.Spec.Ports) == 2, c.has("http"))
		case c.set.Spec.ServiceName:
			c.want("pods for operators", c.selected(s.Spec.Selector), pods)
		default:
			ofNodes += c.selected(s.Spec.Selector)
			c.want("the pod of "+s.Name, s.Spec.Selector["statefulset.kubernetes.io/pod-name"], s.Name)
			c.want(s.Name+" has an address that stays", s.Spec.ClusterIP, "")
		}
	}
	c.want("Services of nodes", ofNodes, pods)
	c.want("a Service for clients", ofClients, !c.has("service: {enabled: false"))

	c.want("a network policy", c.network != nil, !c.has("networkPolicy: {enabled: false"))
	if c.network == nil {
		return
	}
	rules := c.network.Spec.Ingress
	c.want("peers that may connect", c.selected(rules[0].From[0].PodSelector.MatchLabels), pods)
	c.want("open ports", len(rules[1].Ports)+len(rules[2].Ports), len(ports))
	c.want("only some clients", len(rules[1].From) > 0, c.has("clients:"))
	c.want("the guarded port", rules[2].Ports[0].Port.IntVal, ports["admin"])
	c.want("operators of all namespaces", rules[2].From[0].NamespaceSelector != nil, c.has("serviceMonitor") && !c.has("admin:"))
}

func (c combination) checkMonitoring() {
	c.want("alert rules", c.rules != nil, c.has("prometheusRule"))
	c.want("a ServiceMonitor", c.monitor != nil, c.has("serviceMonitor"))
	if c.monitor == nil {
		return
	}
	for _, s := range c.services {
		scraped := labels.SelectorFromSet(c.monitor.Spec.Selector.MatchLabels).Matches(labels.Set(s.Labels))
		c.want(s.Name+" is scraped", scraped, s.Name == "stile-admin")
	}
	scrape := c.monitor.Spec.Endpoints[0]
	c.want("a scrape with HTTPS", scrape.Scheme == "https", c.has("tls"))
	c.want("a scrape with the user's CA", scrape.TLSConfig.CA.Secret.Name == "own-tls", c.has("own-tls"))
	c.want("a scrape with the user's secret", scrape.Authorization.Credentials.Name == "own-secrets", c.has("own-secrets"))
	c.want("the job", scrape.Relabelings[0].Replacement, "locks/stile")
}
