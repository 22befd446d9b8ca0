module github.com/stile-lock/stile/client/stilecron

go 1.27.0

require (
	github.com/go-co-op/gocron/v2 v2.23.2
	github.com/google/uuid v1.6.0
	github.com/stile-lock/stile/client v0.0.0-20270109222509-1143a6ed36ce
	github.com/stile-lock/stile/protocol v0.0.0-20270108085736-efff09e23c72
)

require (
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/robfig/cron/v3 v3.0.1 // indirect
)
