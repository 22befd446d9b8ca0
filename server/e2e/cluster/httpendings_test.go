package cluster

import (
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

const (
	releasedOnce = "POST DELETE "
	// In the programs that fork, the parent sends a PUT after its child has ended.
	releasedByParent = "POST PUT DELETE "
	waitCancelled    = "(POST )+CANCEL (POST )?"
)

// ending is a way in which a program ends or splits. The program's function locked runs its argument under the lock.
type ending struct {
	name, program string
	requests      string // a regular expression
}

const phpPrelude = `require '../../../client/http/with_lock.php';
ini_set('memory_limit', '8M');
pcntl_async_signals(true);
function locked($work) { with_lock('k', 60, 60, $work); }
function forking($child) {
    locked(function ($token, $renew) use ($child) {
        if (pcntl_fork() === 0) { return $child(); }
        pcntl_wait($status);
        $renew();
    });
}
`

var phpEndings = []ending{
	{"exit", `locked(fn () => exit);`, releasedOnce},
	{"exit after the work", `locked(fn () => 1); exit;`, releasedOnce},
	{"exit under two locks", `locked(fn () => locked(fn () => exit));`, "POST POST DELETE DELETE "},
	{"exit during the wait", `pcntl_signal(SIGALRM, fn () => exit); pcntl_alarm(2); locked(fn () => 1);`, waitCancelled},
	{"exit in an earlier shutdown function", `register_shutdown_function(fn () => exit); locked(fn () => exit);`, releasedOnce},
	{"no memory left", `locked(function () { for ($list = null;; $list = [$list]); });`, releasedOnce},
	{"endless recursion", `function again() { again(); } locked(again(...));`, releasedOnce},
	{"a time limit", `locked(function () { set_time_limit(1); for (;;); });`, releasedOnce},
	{"a fiber that is dropped", `(new Fiber(fn () => locked(fn () => Fiber::suspend())))->start(); locked(fn () => 1);`, releasedOnce + releasedOnce},
	{"a fiber that goes on at shutdown", `
		$fiber = new Fiber(fn () => locked(function ($token, $renew) { Fiber::suspend(); $renew(); }));
		$fiber->start();
		register_shutdown_function(fn () => $fiber->resume());`, "POST PUT DELETE "},
	{"a child that exits", `forking(fn () => exit);`, releasedByParent},
	{"a child that throws", `forking(fn () => throw new Exception());`, releasedByParent},
	{"a child that returns", `forking(fn () => 1);`, releasedByParent},
	{"exit after a child has ended", `locked(function () { pcntl_fork(); pcntl_wait($status); exit; });`, releasedOnce},
	{"exit while a child goes on", `locked(function () { if (pcntl_fork() === 0) { sleep(3); } exit; });`, "POST "},
	{"exit while a grandchild goes on", `
		locked(function () {
			if (pcntl_fork() !== 0) { pcntl_wait($status); } elseif (pcntl_fork() === 0) { sleep(3); }
			exit;
		});`, "POST "},
}

const rubyPrelude = `require '../../../client/http/with_lock'
def locked(&) = with_lock('k', wait: 60, lease: 60, &)
def forking
  locked do
    next yield unless fork
    Process.wait
    LockServer.attempt('PUT', 'locks', {})
  end
end
`

var rubyEndings = []ending{
	{"exit", `locked { exit }`, releasedOnce},
	{"SIGTERM", `locked { Process.kill(:TERM, Process.pid); sleep }`, releasedOnce},
	{"exit during the wait", `Thread.new { sleep 2; Thread.main.exit }; locked { 1 }`, waitCancelled},
	{"the end of the main thread", `begun = Queue.new; Thread.new { locked { begun << 1; sleep } }; begun.pop`, releasedOnce},
	{"a child that exits", `forking { exit }`, releasedByParent},
	{"a child that raises", `forking { raise }`, releasedByParent},
	{"a child that returns", `forking { 1 }`, releasedByParent},
}

// It runs alone, because so many interpreters would stall the nodes of other tests.
func TestHTTPRecipesReleaseOnceAtEveryEnding(t *testing.T) {
	var running sync.WaitGroup
	for _, e := range phpEndings {
		running.Go(func() { e.run(t, "php", "-r", phpPrelude) })
	}
	for _, e := range rubyEndings {
		running.Go(func() { e.run(t, "ruby", "-e", rubyPrelude) })
	}
	running.Wait()
}

func (e ending) run(t *testing.T, language, flag, prelude string) {
	t.Run(language+" with "+e.name, func(t *testing.T) {
		var c recipeCase
		if e.requests == waitCancelled {
			c.acquire = []reply{after(50*time.Millisecond, waits)}
		}
		server := startScripted(t, c, nil)
		cmd := exec.Command(need.Program(t, language), flag, prelude+e.program)
		cmd.Env = append(rig.Environ(), "no_proxy=*", "LOCKS_URL="+server.URL)
		_, err := rig.Spawn(t, cmd).Wait(time.Minute)
		ok(t, err)
		requests := server.requests()
		if !regexp.MustCompile("^" + e.requests + "$").MatchString(requests) {
			t.Errorf("it sends %q, want %q", requests, e.requests)
		}
	})
}
