// A module of its own, so that installing stiled does not need the module conformance.
module github.com/stile-lock/stile/server/e2e

go 1.27.0

require (
	github.com/stile-lock/stile/conformance v1.0.0
	github.com/stile-lock/stile/protocol v0.0.0-20270108085736-efff09e23c72
	github.com/stile-lock/stile/server v1.0.0
	golang.org/x/sys v0.51.0
)

require github.com/stile-lock/stile/client v0.0.0-20270108094004-bab00dc73319 // indirect
