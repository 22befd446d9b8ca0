package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const monitored = "serviceMonitor.enabled=true,prometheusRule.enabled=true,"

func TestChartDisablesAnAlert(t *testing.T) {
	all := renderChart(t,
		"serviceMonitor: {enabled: true}, prometheusRule: {enabled: true}",
		"serviceMonitor: {enabled: true}, prometheusRule: {enabled: true, disabledAlerts: [StileLockHeldLong]}")
	before, after := fmt.Sprint(all[0].rules.Spec), fmt.Sprint(all[1].rules.Spec)
	if strings.Contains(after, "alert:StileLockHeldLong") || strings.Count(after, "alert:Stile") != strings.Count(before, "alert:Stile")-1 {
		t.Errorf("want all alerts but StileLockHeldLong: %s", after)
	}
	wantTemplateError(t, chartDir, monitored+"prometheusRule.disabledAlerts={StileNodeDown,StileTypo}", "has StileTypo, but there is no such alert")
}

func TestChartAddsToThePods(t *testing.T) {
	const values = "extraEnv: [{name: TZ, value: UTC}], extraVolumes: [{name: audit, emptyDir: {}}], " +
		"extraVolumeMounts: [{name: audit, mountPath: /audit}], extraContainers: [{name: shipper, image: shipper}]"
	c := combination{t, renderChart(t, values)[0], values}
	pod := c.set.Spec.Template.Spec
	stiled := pod.Containers[0]
	c.want("the first container", stiled.Name, "stiled")
	c.want("the last container", pod.Containers[len(pod.Containers)-1].Image, "shipper")
	c.want("the last variable", stiled.Env[len(stiled.Env)-1].Value, "UTC")
	c.want("the last mount", stiled.VolumeMounts[len(stiled.VolumeMounts)-1].MountPath, "/audit")
	c.want("the last volume", pod.Volumes[len(pod.Volumes)-1].Name, "audit")
}

// Kubernetes can't change the selector and the claims of a StatefulSet, so they don't get the labels.
func TestChartLabelsAllObjects(t *testing.T) {
	const values = "commonLabels: {team: shop}, tls: {enabled: true, certManager: {issuerRef: {name: ca}}}, " +
		"serviceMonitor: {enabled: true, labels: {team: metrics}}, prometheusRule: {enabled: true}"
	c := combination{t, renderChart(t, values)[0], values}
	labelled := []map[string]string{
		c.set.Labels, c.set.Spec.Template.Labels, c.files.Labels, c.budget.Labels, c.secret.Labels, c.network.Labels,
		c.certificate.Metadata.Labels, c.rules.Metadata.Labels,
	}
	for _, service := range c.services {
		labelled = append(labelled, service.Labels)
	}
	for i, labels := range labelled {
		c.want(fmt.Sprint("the label of object ", i), labels["team"], "shop")
	}
	c.want("an object's own label", c.monitor.Metadata.Labels["team"], "metrics")
	c.want("the selector", c.set.Spec.Selector.MatchLabels["team"], "")
	c.want("the claims", c.set.Spec.VolumeClaimTemplates[0].Labels["team"], "")
}

func TestChartRefusesItsOwnNames(t *testing.T) {
	for values, text := range map[string]string{
		`commonLabels.app\.kubernetes\.io/name=a`: "commonLabels has app.kubernetes.io/name,",
		"extraEnv[0].name=STILE_ADDRS":            "extraEnv has STILE_ADDRS,",
		"extraVolumes[0].name=state":              "extraVolumes has state,",
		"extraContainers[0].name=stiled":          "extraContainers has stiled,",
		"extraVolumeMounts[0].mountPath=/a":       "name",
	} {
		wantTemplateError(t, chartDir, values, text)
	}
}

func TestChartScrapesWithAnotherKey(t *testing.T) {
	all := renderChart(t, "serviceMonitor: {enabled: true}", "serviceMonitor: {enabled: true, secretKey: scrape}")
	for i, want := range []string{"read", "scrape"} {
		got := all[i].monitor.Spec.Endpoints[0].Authorization.Credentials
		if got.Name != "stile" || got.Key != want {
			t.Errorf("Prometheus reads %v, want the key %s", got, want)
		}
	}
}

// helm template leaves the notes out, so a copy of the chart includes them in a manifest.
func TestChartNotesWarnOfTwoNodesInQuorumMode(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, os.DirFS(chartDir))
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, dir, map[string]string{"templates/notes.yaml": `notes: {{ include "stile/templates/NOTES.txt" . | toJson }}`})
	for values, want := range map[string]bool{"replicas=2": true, "replicas=3": false, "replicas=2,mode=sync": false} {
		notes := output(t, "helm", "template", "stile", dir, "--kube-version=1.30.0", "--show-only=templates/notes.yaml", "--set=plaintext=true,"+values)
		if strings.Contains(notes, "two nodes in quorum mode have no failover") != want || !strings.Contains(notes, "-- stile check") {
			t.Errorf("%s: %s", values, notes)
		}
		if !strings.Contains(notes, "STILE_PLAINTEXT=true") {
			t.Errorf("%s: %s", values, notes)
		}
	}
}
