module github.com/stile-lock/stile/client

go 1.27.0

require (
	github.com/google/go-cmp v0.7.0
	github.com/stile-lock/stile/protocol v0.0.0-20270108085736-efff09e23c72
)
