// Stile is the command line of the Stile lock server. It runs commands under a
// lock, acquires and releases locks for scripts, and inspects a cluster.
package main

import (
	"fmt"
	"os"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/cli"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

func main() {
	switch {
	case len(os.Args) == 2 && os.Args[1] == job.GuardArg:
		cli.Guard()
	case len(os.Args) > 1 && os.Args[1] == job.StartArg:
		fmt.Fprintln(os.Stderr, "stile:", job.Start(os.Args[2:]))
		os.Exit(cli.ExitFailure)
	}
	os.Exit(cli.Run(os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}
