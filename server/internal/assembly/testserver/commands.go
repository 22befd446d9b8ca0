package testserver

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// Help describes `stiled test-server`.
const Help = `Usage: stiled test-server [--nodes N] [flags of stiled]

Runs throwaway nodes for a test, on free ports of 127.0.0.1, until standard input ends.
It ignores STILE_… variables. A cluster has --replication sync, and no failback.

It prints one line when the nodes serve, and one for each command on standard input:
"ok", perhaps with a result, or "error" and a text. The first result is the addresses.

  break KEY    end the locks on the key, without telling their holders
  held KEY     true or false
  restart      kill all nodes, and start them at the same addresses
  failover     kill the active node; the result is the next one's number
  active       the number of the active node, from 0
  kill N       end a node as kill -9 does
  stop N       end a node as SIGTERM does
  start N      start it again, and wait until it has caught up
  quit         end all nodes, and remove their files
`

// ErrQuit is the result of the command quit.
var ErrQuit = errors.New("quit")

// command is a parsed line of input.
type command struct {
	name, key string
	node      int
}

func parseCommand(line string) (c command, err error) {
	name, arg, _ := strings.Cut(strings.Trim(line, " \t\r\ufeff"), " ")
	c.name = name
	switch name {
	case "break", "held":
		if c.key = arg; !protocol.ValidKey([]byte(arg)) {
			err = fmt.Errorf("%.300q is no key: want 1 to 255 bytes without spaces or control characters", arg)
		}
	case "kill", "stop", "start":
		if c.node, err = strconv.Atoi(arg); err != nil {
			err = fmt.Errorf("%s takes the number of a node, not %.40q", name, arg)
		}
	case "restart", "failover", "active", "quit":
		if arg != "" {
			err = fmt.Errorf("%s takes no argument", name)
		}
	default:
		err = fmt.Errorf("there is no command %.40q: see stiled test-server --help", name)
	}
	return c, err
}

// Do runs a command, and returns its result, which may be empty.
func (s *Server) Do(line string) (string, error) {
	c, err := parseCommand(line)
	if err != nil {
		return "", err
	}
	switch c.name {
	case "break":
		return "", s.Break(c.key)
	case "held":
		held, err := s.Held(c.key)
		return strconv.FormatBool(held), err
	case "restart":
		return "", s.Restart()
	case "failover":
		active, err := s.Failover()
		return strconv.Itoa(active), err
	case "active":
		active, err := s.Active()
		return strconv.Itoa(active), err
	case "kill":
		return "", s.Kill(c.node)
	case "stop":
		return "", s.Stop(c.node)
	case "start":
		return "", s.Start(c.node)
	}
	return "", ErrQuit
}

// Answer is the line of output for a result or an error, without its end.
func Answer(result string, err error) string {
	if err != nil {
		return "error " + strings.Join(strings.Fields(err.Error()), " ")
	}
	return strings.TrimSpace("ok " + result)
}
