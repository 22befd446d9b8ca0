// A module of its own, so that installing stiled needs neither the module conformance nor FUSE.
module github.com/stile-lock/stile/server/e2e

go 1.27.0

require (
	github.com/google/go-cmp v0.7.0
	github.com/hanwen/go-fuse/v2 v2.12.1
	github.com/stile-lock/stile/client v0.0.0-20270109222509-1143a6ed36ce
	github.com/stile-lock/stile/conformance v1.0.0
	github.com/stile-lock/stile/protocol v0.0.0-20270108085736-efff09e23c72
	github.com/stile-lock/stile/server v1.0.0
	github.com/stile-lock/stile/tools v1.0.0
	golang.org/x/net v0.65.0
	golang.org/x/sys v0.51.0
)

require (
	github.com/anishathalye/porcupine v1.3.1 // indirect
	github.com/cucumber/gherkin/go/v42 v42.0.1 // indirect
	github.com/cucumber/godog v0.16.0 // indirect
	github.com/cucumber/messages/go/v34 v34.2.1 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/hashicorp/go-immutable-radix v1.3.1 // indirect
	github.com/hashicorp/go-memdb v1.3.5 // indirect
	github.com/hashicorp/golang-lru v0.5.4 // indirect
	github.com/spf13/pflag v1.0.10 // indirect
)
