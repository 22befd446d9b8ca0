package client

import (
	"testing"

	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/features"
)

// Package certify tests the steps with correct clients, and mutants/client with
// wrong ones.
func TestFeatureFiles(t *testing.T) {
	for _, p := range suite.Lint(features.Client()) {
		t.Error(p)
	}
}
