package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stile-lock/stile/server/internal/assembly/testserver"
)

// maxCommand is the longest line of input for a test server.
const maxCommand = 4096

// testServer runs `stiled test-server`. The end of its input tells it that the test's process has ended,
// however that happened and on every system.
func testServer(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
		_, _ = io.WriteString(stdout, testserver.Help)
		return exitOK
	}
	// Whatever ends the process, the files must go.
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	answer := func(result string, err error) { _, _ = fmt.Fprintln(stdout, testserver.Answer(result, err)) }

	var s *testserver.Server
	nodes, flags, err := cutNodes(args)
	if err == nil {
		s, err = testserver.New(new(testserver.Loopback), nodes, flags, stderr)
	}
	if err != nil {
		answer("", err)
		return exitUsage
	}
	defer s.Close()
	answer(strings.Join(s.Addrs(), ","), nil)

	input, lines := bufio.NewScanner(stdin), make(chan string)
	input.Buffer(nil, maxCommand)
	go func() {
		defer close(lines)
		for input.Scan() {
			if strings.TrimSpace(input.Text()) != "" {
				lines <- input.Text()
			}
		}
	}()
	for {
		select {
		case <-signals:
			return exitOK
		case line, more := <-lines:
			if !more {
				if errors.Is(input.Err(), bufio.ErrTooLong) {
					answer("", fmt.Errorf("a command has more than %d bytes: the test server ends", maxCommand))
					return exitUsage
				}
				return exitOK
			}
			result, err := s.Do(line)
			if errors.Is(err, testserver.ErrQuit) {
				s.Close()
				answer("", nil)
				return exitOK
			}
			answer(result, err)
		}
	}
}

// cutNodes takes --nodes out of the arguments.
func cutNodes(args []string) (nodes int, rest []string, err error) {
	count := "1"
	for i := 0; i < len(args); i++ {
		if value, ok := strings.CutPrefix(args[i], "--nodes="); ok {
			count = value
		} else if args[i] == "--nodes" && i+1 < len(args) {
			i++
			count = args[i]
		} else {
			rest = append(rest, args[i])
		}
	}
	if nodes, err = strconv.Atoi(count); err != nil {
		return 0, nil, fmt.Errorf("--nodes %q is no number: want 1, or 3 for a cluster", count)
	}
	return nodes, rest, nil
}
