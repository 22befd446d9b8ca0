package setup

import (
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"
)

const (
	prometheusFolder = "prometheus"
	targetsFile      = "targets.yaml"
)

// alerts is a copy of server/deploy/prometheus/alerts.yaml, by make generate.
//
//go:embed files/alerts.yaml
var alerts []byte

// The targets have a file of their own, so that a change of the nodes needs no edit of Prometheus's settings.
const job = `# Prometheus's job for Stile. The alert rules expect its name.
scrape_configs:
  - job_name: stile
    file_sd_configs: [{files: [%q]}]
    authorization: {credentials_file: %q}
    scheme: %s
    tls_config: {ca_file: %q}
`

func (c *cluster) writePrometheus(secret string, ca []byte) {
	folder, scheme := "/etc/prometheus/stile/", "https"
	text := job
	if c.isLoopback() {
		folder = c.dir.absolute(prometheusFolder) + string(filepath.Separator)
		scheme = "http" // an admin port has no TLS there
		text += "rule_files: [alerts.yaml]\n"
	}
	c.dir.write(prometheusFolder+"/job.yaml", fmt.Appendf(nil, text, folder+targetsFile, folder+"secret", scheme, folder+"ca.pem"))
	c.dir.write(prometheusFolder+"/secret", []byte(secret+"\n"))
	c.dir.write(prometheusFolder+"/ca.pem", ca)
	c.dir.write(prometheusFolder+"/alerts.yaml", alerts)
	c.dir.write(prometheusFolder+"/"+targetsFile, []byte("- targets: "+targetsOf(c.Nodes)+"\n"))
}

func targetsOf(list []node) string { return quotedList(each(list, node.adminAddress)) }

func (c *cluster) addPrometheusSteps(p *plan) {
	if c.isLoopback() {
		p.add("If you want metrics and alerts, start Prometheus:",
			"prometheus --config.file "+quote(c.dir.path(prometheusFolder+"/job.yaml"))+" &")
		return
	}
	p.add("Install the job and the alert rules on the machine of Prometheus, whose name goes in place of PROMETHEUS:",
		c.installer(prometheusFolder)+" | ssh PROMETHEUS sudo sh")
	p.add("In /etc/prometheus/prometheus.yml there, add stile/job.yaml to the list scrape_config_files, and stile/alerts.yaml to the list "+
		"rule_files. Before Prometheus 2.43, paste the job into scrape_configs instead. Then reload Prometheus:",
		"ssh PROMETHEUS sudo systemctl reload prometheus")
}

// updateTargets keeps what the operator has added to the file, such as labels.
func (c *cluster) updateTargets(p *plan, old []node) error {
	file := prometheusFolder + "/" + targetsFile
	content, err := c.dir.readIfThere(file)
	if err != nil {
		return err
	}
	before, after, found := strings.Cut(string(content), targetsOf(old))
	if !found {
		p.add("Give Prometheus the targets " + targetsOf(c.Nodes) + ". " + c.dir.path(file) + " stays as it is, because it lacks the old ones.")
		return nil
	}
	c.dir.write(file, []byte(before+targetsOf(c.Nodes)+after))
	if !c.isLoopback() {
		p.add("Give Prometheus the new targets, which it reads by itself. The name of its machine goes in place of PROMETHEUS:",
			c.installer(prometheusFolder, targetsFile)+" | ssh PROMETHEUS sudo sh")
	}
	return nil
}
