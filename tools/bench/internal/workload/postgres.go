package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/speed"
)

const nobody = 65534

// postgresProgram returns the server's own file, beside which initdb lies.
func (env Env) postgresProgram() (string, error) {
	program, err := exec.LookPath(cmp.Or(env.Postgres, "postgres"))
	if err == nil {
		return filepath.EvalSymlinks(program)
	}
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres"); env.Postgres == "" && len(debian) > 0 {
		return debian[len(debian)-1], nil
	}
	return "", fmt.Errorf("%w: install PostgreSQL (make test-deps), or name it with --postgres", err)
}

// postgres has its default settings, but for the number of connections. Advisory locks write nothing to the disk.
func (r *round) postgres() server {
	program, missing := r.postgresProgram()
	root := os.Geteuid() == 0
	as := []string{"env"}
	if root { // PostgreSQL refuses to run as root
		as = []string{"setpriv", fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups", "--pdeathsig=keep"}
	}
	return server{
		program: as[0], nodes: 1, foreign: true,
		end: os.Interrupt, // kill -9 would leave its shared memory
		prepare: func(dir string, c *rig.Cluster) error {
			if root {
				missing = errors.Join(missing, os.Chown(dir, nobody, nobody))
			}
			if missing != nil {
				return missing
			}
			initdb := exec.CommandContext(r.ctx, as[0], append(as[1:], filepath.Join(filepath.Dir(program), "initdb"),
				"--pgdata", c.Node(1).StateDir(), "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")...)
			initdb.Dir = dir
			if out, err := initdb.CombinedOutput(); err != nil {
				return fmt.Errorf("initdb: %w\n%s", err, out)
			}
			return nil
		},
		args: func(_ *rig.Cluster, n *rig.Node) []string {
			host, port, _ := net.SplitHostPort(n.Listen)
			return append(as[1:], program, "-D", n.StateDir(), "-h", host, "-p", port, "-k", "", "-c", "max_connections=200")
		},
		ready: func(ctx context.Context, c *rig.Cluster) bool {
			conn, err := pgx.Connect(ctx, speed.PostgresURL(c.Node(1).Listen))
			return err == nil && conn.Close(ctx) == nil
		},
	}
}
