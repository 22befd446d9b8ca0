package node

import (
	"io"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

// With is with for the tests in package node_test.
var With = with

// with returns the default settings with changes.
func with(changes ...func(*config.Config)) *config.Config {
	c, err := config.Parse(nil, io.Discard)
	if err != nil {
		panic(err)
	}
	for _, change := range changes {
		change(c)
	}
	return c
}
