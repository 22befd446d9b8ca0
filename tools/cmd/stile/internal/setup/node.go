package setup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

const (
	defaultPort = 5625
	maxNodes    = 16 // and ids
	maxHost     = 253
)

// A node is an entry of the list of peers.
type node struct {
	ID   int    `json:"id"`
	Host string `json:"host"` // in lower case, or an IP address in its usual form
	Port int    `json:"port"`
}

func (n node) address() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

func (n node) adminAddress() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port+1)) }

// String leaves out the default port.
func (n node) String() string { return strings.TrimSuffix(n.address(), ":"+strconv.Itoa(defaultPort)) }

// folder has the node's files. Its name has no colon, which scp and Windows would take for something else.
func (n node) folder() string {
	name := strings.ReplaceAll(n.Host, ":", "-")
	if n.Port != defaultPort {
		name += "_" + strconv.Itoa(n.Port)
	}
	return "nodes/" + name
}

func (n node) file(name string) string { return n.folder() + "/" + name }

func (n node) isLoopback() bool {
	ip, _ := netip.ParseAddr(n.Host) // a name gives the zero address
	return ip.IsLoopback() || n.Host == "localhost" || strings.HasSuffix(n.Host, ".localhost")
}

// machine is the same for nodes whose ports must differ.
func (n node) machine() string {
	if n.isLoopback() && !isIP(n.Host) {
		return "127.0.0.1"
	}
	return n.Host
}

func (n node) hasAddressOf(other node) bool { return n.address() == other.address() }

// parseNodes reads the hosts of a command line. It gives the nodes no ids.
func parseNodes(hosts []string) ([]node, error) {
	if len(hosts) == 0 || len(hosts) > maxNodes {
		return nil, fmt.Errorf("there are %d hosts: give 1 to %d", len(hosts), maxNodes)
	}
	var list []node
	for _, text := range hosts {
		if strings.Contains(text, "@") { // the error must not show a URL's secret
			return nil, errors.New("a host has an @: give only its name or IP address, with an optional port")
		}
		n, err := parseNode(text)
		if err != nil {
			return nil, fmt.Errorf("%.80q %w", text, err)
		}
		for _, earlier := range list {
			err = checkPair(earlier, n)
			if err != nil {
				return nil, err
			}
		}
		list = append(list, n)
	}
	return list, nil
}

// checkPair refuses two nodes that can't run at the same time.
func checkPair(a, b node) error {
	switch {
	case a.hasAddressOf(b):
		return fmt.Errorf("%s is given twice: each node needs a host or a port of its own", a)
	case a.isLoopback() != b.isLoopback():
		return fmt.Errorf("%s and %s could not reach each other: give only loopback hosts, or none", a, b)
	case a.machine() == b.machine() && max(a.Port, b.Port)-min(a.Port, b.Port) < 2:
		return fmt.Errorf("the ports of %s and %s collide, because each node also takes the next port as its admin port: choose ports that are at least 2 apart", a.address(), b.address())
	case a.folder() == b.folder():
		return fmt.Errorf("%s and %s would both get the folder %s: give one of them another name or port", a, b, a.folder())
	}
	return nil
}

// parseNode reads a host with an optional port. Its errors go on after the text.
func parseNode(text string) (node, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port, err = net.SplitHostPort(text + ":" + strconv.Itoa(defaultPort))
	}
	if err != nil { // an IPv6 address without brackets
		host, port = text, strconv.Itoa(defaultPort)
	}
	host, err = parseHost(host)
	if err != nil {
		return node{}, err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 || number == 65535 {
		return node{}, errors.New("has no valid port: give 1 to 65534, because the next port is the admin port")
	}
	return node{Host: host, Port: int(number)}, nil
}

// hostName doesn't end with a number, which would be a mistyped IPv4 address or a port.
var hostName = lazy.Regexp(`^(\w[\w-]{0,62}\.)*\d*[a-z_][\w-]{0,62}$`)

// parseHost returns the usual form of a name or an IP address. Its errors go on after the text.
func parseHost(text string) (string, error) {
	ip, err := netip.ParseAddr(text)
	name := strings.TrimSuffix(strings.ToLower(text), ".")
	switch {
	case err == nil && (ip.Unmap().IsUnspecified() || ip.Zone() != ""):
		return "", errors.New("means something else on each machine: give the address at which other machines reach the node")
	case err == nil:
		return ip.Unmap().String(), nil
	case strings.Contains(text, ","):
		return "", errors.New("has a comma: put spaces between the hosts")
	case len(name) > maxHost || !hostName().MatchString(name):
		return "", errors.New("is no host: give a name like lock1.example, or an IP address like 10.0.0.1")
	}
	return name, nil
}

func isIP(host string) bool { return net.ParseIP(host) != nil }

// among returns the nodes of a list whose addresses the other list has too.
func among(list, other []node) []node {
	return slices.DeleteFunc(slices.Clone(list), func(n node) bool { return !slices.ContainsFunc(other, n.hasAddressOf) })
}

// without returns the nodes of a list whose addresses the other list lacks.
func without(list, other []node) []node {
	return slices.DeleteFunc(slices.Clone(list), func(n node) bool { return slices.ContainsFunc(other, n.hasAddressOf) })
}

// each returns one text for each node.
func each(list []node, text func(node) string) (texts []string) {
	for _, n := range list {
		texts = append(texts, text(n))
	}
	return texts
}

// names lists nodes in a sentence.
func names(list []node) string { return strings.Join(each(list, node.String), ", ") }
