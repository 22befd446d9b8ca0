# Rewrites the places where a released test of the Go client reads private state, as today's tests have them.
# Usage: perl -0pi go.pl FILE...
s/\bc\.slots\b/c.endpoints/g;
s/\borigin\.slot\b/origin.endpoint/;
s/\b(l|first)\.(key|token)\b/"$1." . ucfirst($2) . "()"/ge;
s/\bl\.claim\.proof\.token\b/lastToken()/g;
s/\ba\.(text|host|port)\b/"a." . ucfirst($1)/ge if $ARGV =~ /env_test/;
s/\bc\.nonces\.prefix\b/c.cfg.noncePrefix/g;
s/first\.origin\.endpoint\.addr\.text != "n0:5625"/len(w.servers[0].seen("A")) == 0/;
s/func\(_ \*server, l \*Lock\) \{(\s+)nc := l\.origin\.nc\.\(\*memnet\.Conn\)/func(s *server, _ *Lock) {$1nc := s.conns[s.seen("A")[0].conn-1].Peer()/;
s/w\.c\.lifelines\.untie\(&Lock\{key: "k", token: token \+ 1\}\)/untie(w.c, "k", token+1)/;
s/c, a, b := pair\(w, only\)/c, a, b := w.firstIsSilent("n0:5625,n1:5625,n2:5625", only)/;
s/c, _, _ := pair\(w, newNode\(\)\.handle\)/c, _, _ := w.firstIsSilent("n0:5625,n1:5625", newNode().handle, values)/;
s/ \|\| third\.removed//;

s/^\t+(?:defer )?(?:w\.)?c\.mu\.(?:Lock|Unlock)\(\)\n//mg;
s/w\.c\.lifelines\.end\(\)/endLifelines(w.c)/;
s/for _, s := range c\.endpoints \{\s+most = .*\s+\}/most = s.mostAcquiresOnAConnection()/;
s/c\.endpoints\[0\]\.conn\.nc\.\(\*memnet\.Conn\)/w.servers[0].last().Peer()/;
s/c\.endpoints\[c\.cursor\]\.conn\.nc\.\(interface\{.*?\}\)/w.nextConn(c)/g;
s/len\(c\.endpoints\)/1 + addressCount(c)/g;
s/^\t+if c\.cursor%2 == 1 \{\n.*\n\t+\}\n//m;
s/^\t+for c\.endpoints\[c\.cursor\].*\n.*\n\t+\}\n/\tsynctest.Wait()\n/m;
s/^\t+for _, s := range c\.endpoints \{\n\t+s\.conn\.value = true\n\t+\}\n//m;
s/^\t+third := c\.addEndpoint.*\n//m;
s/^\t"github.com\/stile-lock\/stile\/client\/internal\/memnet"\n//m unless /memnet\./;

# A name does not prove that the holder is this process (SPEC.md 13.27).
s/defaultName\(\), one, 1, "the holder \Kis this process/has the name of this process/;

# The runtime's own count takes in goroutines that have just ended, so their stacks are counted.
if (s/\bruntime\.NumGoroutine\(\)/goroutines()/g) {
  s/^import \(\n\K/\t"bytes"\n/m;
  $_ .= <<'GO';

func goroutines() int {
	stacks := make([]byte, 1<<20)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("\ngoroutine ")) + 1
}
GO
}

# The tests of client/internal/machine have these cases.
s/^\t+if len\(c\.unawaited\) > 0 \{\n.*\n\t+\}\n//m;
s/\n^func Test(?:RedirectPause|RetryPause|TooManyCalls)\b.*?^\}\n//msg;
