package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	clientsteps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/testee"
)

type clientCommand struct {
	Testee string `required:"" placeholder:"COMMAND" help:"The command that starts the testee of the client: conformance/TESTEE.md has the contract."`

	Stiled string `placeholder:"FILE" help:"The server that --profile basic starts, three times. Default: stiled beside this program, or in PATH."`

	common `embed:""`
}

// Help is printed below the flags.
func (*clientCommand) Help() string {
	return "The suite starts a new testee for each scenario and controls it over stdin and stdout. It plays the servers itself, on 127.0.0.1.\n\n" +
		"Begin with --profile safe: in under a minute, it checks the rules that keep two programs from holding one lock. " +
		"--profile basic tries failovers with three real servers, and does not check safety."
}

func (c *clientCommand) Run(ctx context.Context) error {
	if !slices.Contains(c.Profile, "basic") {
		return c.run(ctx, clientsteps.Half(testee.Command(c.Testee)))
	}
	if len(c.Profile) > 1 {
		return errors.New("the profile basic has real servers, and so a run of its own: run once with --profile basic, and once with the other profiles")
	}
	stiled, err := c.stiled()
	if err != nil {
		return err
	}
	return c.run(ctx, clientsteps.Basic(testee.Command(c.Testee), stiled))
}

func (c *clientCommand) stiled() (string, error) {
	if c.Stiled != "" {
		return c.Stiled, nil
	}
	if self, err := os.Executable(); err == nil {
		if beside := filepath.Join(filepath.Dir(self), "stiled"); exec.Command(beside, "--version").Run() == nil {
			return beside, nil
		}
	}
	found, err := exec.LookPath("stiled")
	if err != nil {
		return "", errors.New("--profile basic starts three servers, and there is no stiled beside this program or in PATH: say where it is with --stiled")
	}
	return found, nil
}
