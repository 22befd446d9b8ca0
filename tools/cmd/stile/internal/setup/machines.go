package setup

import (
	_ "embed"
	"regexp"
	"slices"
	"strings"
)

const installerFile = "installer.sh"

//go:embed files/installer.sh
var installerScript []byte

// machines spells out the commands for the place where the nodes run.
type machines interface {
	start(n node) string
	stop(n node) string // and waits for its end
	disable(n node) string
	restart(n node) string
	stiled(n node, flags string) string // with the node's settings, as its user
	log(n node) string                  // prints it
}

func (c *cluster) machines() machines {
	if c.isLoopback() {
		return laptop{c.dir}
	}
	return systemd{}
}

// systemd is one machine for each node, with the service of the packages.
type systemd struct{}

func ssh(n node, command string) string { return "ssh " + n.Host + " " + command }

// start also gives the settings to a node that was running with those of the package.
func (systemd) start(n node) string {
	return ssh(n, "'sudo systemctl enable stiled && sudo systemctl restart stiled'")
}

func (systemd) stop(n node) string { return ssh(n, "sudo systemctl stop stiled") }

func (systemd) disable(n node) string { return ssh(n, "sudo systemctl disable --now stiled") }

func (systemd) restart(n node) string { return ssh(n, "sudo systemctl restart stiled") }

func (systemd) stiled(n node, flags string) string {
	return ssh(n, "sudo -u stile stiled --config /etc/stile/"+settingsFile+" "+flags)
}

func (systemd) log(n node) string { return ssh(n, "sudo journalctl -u stiled -n 10000") }

// laptop runs the nodes from their folders, in the background of the user's shell.
type laptop struct{ dir *directory }

func (l laptop) start(n node) string {
	return "(" + l.stiled(n, "2>>"+l.logFile(n)) + " &)"
}

func (l laptop) stop(n node) string {
	commandLine := quote(regexp.QuoteMeta("stiled --config " + l.dir.absolute(n.file(settingsFile))))
	return "{ pkill -xf " + commandLine + "; while pgrep -xf " + commandLine + " >/dev/null; do sleep 0.1; done; }"
}

func (l laptop) disable(n node) string { return l.stop(n) }

func (l laptop) restart(n node) string { return l.stop(n) + " && " + l.start(n) }

func (l laptop) stiled(n node, flags string) string {
	return "stiled --config " + quote(l.dir.absolute(n.file(settingsFile))) + " " + flags
}

func (l laptop) log(n node) string { return "cat " + l.logFile(n) }

func (l laptop) logFile(n node) string { return quote(l.dir.path(n.file("stiled.log"))) }

// installer returns the command that prints the installer for a folder. Each part is a file, or FILE:NAME for one of its
// entries. Without parts, it installs the whole folder.
func (c *cluster) installer(folder string, parts ...string) string {
	return strings.Join(slices.Concat([]string{"sh", quote(c.dir.path(installerFile)), folder}, parts), " ")
}

// install returns no command for a node that runs from its folder.
func (c *cluster) install(nodes []node, parts ...string) []string {
	if c.isLoopback() {
		return nil
	}
	return each(nodes, func(n node) string { return c.installer(n.folder(), parts...) + " | " + ssh(n, "sudo sh") })
}

// addInstall adds the step that brings changed secrets, certificates or accounts into force.
func (c *cluster) addInstall(p *plan, what string, parts ...string) {
	if c.isLoopback() {
		p.add("Wait 10 seconds, in which the nodes reload "+what+". They need no restart.", "sleep 10")
		return
	}
	p.add("Install "+what+". The nodes need no restart:", c.install(c.Nodes, parts...)...)
}

// addMachineSteps adds the steps that prepare the machines of new nodes.
func (c *cluster) addMachineSteps(p *plan, nodes []node) {
	if c.isLoopback() {
		return
	}
	p.add("Install Stile's package on each new machine: " + manual + "install.md#build-the-deb-and-rpm-packages")
	p.add("In the firewall, open " + strings.Join(each(nodes, node.address), ", ") + " to the clients and the nodes. Open " +
		strings.Join(each(nodes, node.adminAddress), ", ") + " to the operators and Prometheus.")
	p.add("Install each node's files. In place of ssh and sudo, any way to a root shell on that machine will do:", c.install(nodes)...)
}
