package deploy

import (
	"fmt"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// kubernetesGuide is the text of the guide followed by the chart's README, with each command on one line.
type kubernetesGuide string

func readKubernetesGuide(t *testing.T) kubernetesGuide {
	t.Helper()
	text := read(t, "../../docs/kubernetes.md") + read(t, "helm/stile/README.md")
	return kubernetesGuide(strings.ReplaceAll(text, "\\\n", ""))
}

// find returns the groups of each match. There must be a match.
func (g kubernetesGuide) find(t *testing.T, pattern string) [][]string {
	t.Helper()
	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(g), -1)
	if matches == nil {
		t.Fatalf("nothing in docs/kubernetes.md or the chart's README matches %s", pattern)
	}
	return matches
}

// install returns the arguments of the guide's `helm install`.
func (g kubernetesGuide) install(t *testing.T) []string {
	t.Helper()
	return strings.Fields(g.find(t, `(?m)^helm install (.+)$`)[0][1])
}

// renderInstall renders what `helm install RELEASE CHART FLAGS…` would install from the root of the repository.
func renderInstall(t *testing.T, args []string) (r rendered) {
	t.Helper()
	command := []string{"template", args[0], filepath.Join("../..", args[1]), "--kube-version=1.30.0"}
	text := output(t, "helm", append(command, args[2:]...)...)
	for _, doc := range strings.Split(text, "---\n# Source: ")[1:] {
		r.add(t, "# "+doc)
	}
	return r
}

// Each upgrade adds its flags to the earlier ones, which is the effect of --reset-then-reuse-values.
func TestKubernetesGuideUpgrades(t *testing.T) {
	guide := readKubernetesGuide(t)
	args := guide.install(t)
	volumes := renderInstall(t, args).set.Spec.VolumeClaimTemplates
	var got []string
	for _, match := range guide.find(t, `(?m)^helm upgrade (.+)$`) {
		upgrade := strings.Fields(match[1])
		reuse := slices.Index(upgrade, "--reset-then-reuse-values")
		if reuse < 4 || !slices.Equal(upgrade[:4], args[:4]) {
			t.Fatalf("%s does not keep the release, chart, namespace and values of the install", match[0])
		}
		file := slices.Index(upgrade, "--values")
		if file >= 0 {
			dir := t.TempDir()
			writeFiles(t, dir, map[string]string{upgrade[file+1]: guide.find(t, "(?s)`"+upgrade[file+1]+"`:\n\n```yaml\n(.*?)```")[0][1]})
			upgrade[file+1] = filepath.Join(dir, upgrade[file+1])
		}
		args = slices.Concat(args, upgrade[4:reuse], upgrade[reuse+1:])
		values := args
		if strings.Contains(match[0], "firstNodeOnly") {
			values = slices.Concat(args, []string{"--set", "mode=sync"})
		}
		set := renderInstall(t, values).set.Spec
		if !reflect.DeepEqual(set.VolumeClaimTemplates, volumes) && !strings.Contains(match[0], "storage.size") {
			t.Errorf("Kubernetes refuses %s, because it changes the volumes", match[0])
		}
		got = append(got, fmt.Sprintf("%d of %s", *set.Replicas, path.Base(set.Template.Spec.Containers[0].Image)))
	}
	want := []string{"3 of stile:1", "3 of stile:2", "5 of stile:2", "5 of stile:2", "1 of stile:2", "3 of stile:2", "5 of stile:2", "3 of stile:2", "3 of stile:2"}
	if !slices.Equal(got, want) {
		t.Errorf("the pods after each upgrade are %q, want %q", got, want)
	}
}

// The chart accepts each block of values by itself, and stiled accepts the result.
func TestKubernetesGuideValues(t *testing.T) {
	guide := readKubernetesGuide(t)
	blocks := guide.find(t, "(?s)```yaml\n(.*?)```")
	blocks = slices.DeleteFunc(blocks, func(block []string) bool { return kindLines.MatchString(block[1]) })
	if len(blocks) < 3 {
		t.Fatalf("the guide has only %d blocks of values", len(blocks))
	}
	for _, block := range blocks {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{"values.yaml": block[1]})
		r := renderInstall(t, append(guide.install(t), "--values", filepath.Join(dir, "values.yaml")))
		c := combination{t, r, block[1] + strings.Join(guide.install(t), " ")}
		c.checkNode()
		memory := r.set.Spec.Template.Spec.Containers[0].Resources.Limits.Memory()
		volume := r.set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage()
		c.want("a volume of twice the memory limit", volume.Value() >= 2*memory.Value(), true)
	}
}

// The application's pod gets the address and the secret of the installed chart.
func TestKubernetesGuidePod(t *testing.T) {
	guide := readKubernetesGuide(t)
	c := combination{T: t, rendered: renderInstall(t, guide.install(t))}
	var pod corev1.Pod
	err := yaml.UnmarshalStrict([]byte(guide.find(t, "(?s)```yaml\n(apiVersion: v1\nkind: Pod\n.*?)```")[0][1]), &pod)
	if err != nil {
		t.Fatal(err)
	}
	app, volume := pod.Spec.Containers[0], pod.Spec.Volumes[0]
	env := map[string]string{}
	for _, variable := range app.Env {
		env[variable.Name] = variable.Value
	}

	var forwarding string
	for _, service := range c.services {
		port := service.Spec.Ports[0]
		if port.TargetPort.StrVal == "forward" {
			forwarding = fmt.Sprintf("%s.%s.svc:%d", service.Name, service.Namespace, port.Port)
		}
	}
	c.want("the address", env["STILE_ADDRS"], forwarding)
	host, _, _ := strings.Cut(forwarding, ":")
	c.want("a certificate for the address", slices.Contains(c.certificate.Spec.DNSNames, host), true)
	c.want("the time for retries, which is the default of stile", env["STILE_RETRY_FOR"], "30s")
	c.want("the mounted volume", app.VolumeMounts[0].Name, volume.Name)
	c.want("the secret's file", env["STILE_SECRET_FILE"], path.Join(app.VolumeMounts[0].MountPath, "clients"))
	mode := volume.Secret.DefaultMode
	c.want("a mode about which stile does not warn", mode != nil && *mode == 0o440, true)
	c.want("the CA certificate", env["STILE_TLS_CA"], path.Join(app.VolumeMounts[0].MountPath, "ca.crt"))
	c.want("a secret for clients", len(c.secret.Data["clients"]) > 0, true)
	for _, command := range []string{
		"docker push " + c.set.Spec.Template.Spec.Containers[0].Image,
		"docker push " + app.Image,
		fmt.Sprintf("kubectl -n %s get secret %s -o jsonpath='{.data.clients}' | base64 -d >clients", c.secret.Namespace, c.secret.Name),
		fmt.Sprintf(`kubectl -n %s get secret %s -o jsonpath='{.data.ca\.crt}' | base64 -d >ca.crt`, c.set.Namespace, c.certificate.Spec.SecretName),
		fmt.Sprintf("kubectl -n %s create secret generic %s --from-file=clients --from-file=ca.crt", pod.Namespace, volume.Secret.SecretName),
	} {
		guide.find(t, "(?m)^"+regexp.QuoteMeta(command)+"$")
	}
}

// The candidates connect as the application's pod does, and have no probe that a waiting candidate would fail.
func TestKubernetesGuideDeployment(t *testing.T) {
	guide := readKubernetesGuide(t)
	var pod corev1.Pod
	var deployment appsv1.Deployment
	for kind, object := range map[string]any{"Pod": &pod, "Deployment": &deployment} {
		manifest := guide.find(t, "(?s)```yaml\n(apiVersion: \\S+\nkind: "+kind+"\n.*?)```")[0][1]
		err := yaml.UnmarshalStrict([]byte(manifest), object)
		if err != nil {
			t.Fatal(err)
		}
	}
	c := combination{T: t}
	spec := deployment.Spec.Template.Spec
	candidate, app := spec.Containers[0], pod.Spec.Containers[0]
	c.want("the namespace", deployment.Namespace, pod.Namespace)
	c.want("the image", candidate.Image, app.Image)
	c.want("the pod's volumes", reflect.DeepEqual(spec.Volumes, pod.Spec.Volumes), true)
	c.want("the pod's mounts", reflect.DeepEqual(candidate.VolumeMounts, app.VolumeMounts), true)
	for _, variable := range app.Env {
		needed := variable.Name != "STILE_RETRY_FOR" // stile lead never gives up
		c.want(variable.Name, slices.Contains(candidate.Env, variable), needed)
	}
	c.want("no probe", candidate.ReadinessProbe == nil && candidate.LivenessProbe == nil && candidate.StartupProbe == nil, true)
}
