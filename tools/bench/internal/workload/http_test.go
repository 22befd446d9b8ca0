package workload

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/tools/internal/load"
)

func TestWrongAnswersOverHTTP(t *testing.T) {
	for name, body := range map[string]string{
		"no JSON":           "OK",
		"no token":          `{"lease": 30}`,
		"a number as token": `{"token": 7}`,
		"the same token":    `{"token": "7"}`,
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
		d := httpDriver{[]string{s.Listener.Addr().String()}, stileOverHTTP}
		if _, err := d.Run(t.Context(), load.Plan{Connections: 1, Depth: 1, Keys: 1, Duration: time.Minute}); !errors.Is(err, load.ErrWrong) {
			t.Errorf("%s: %v", name, err)
		}
		s.Close()
	}
}

// The callers share one key, so each pair after the first shows that an unlock has worked.
func TestEtcdGateway(t *testing.T) {
	need.InPath(t, "etcd")
	r := round{Env: Env{Etcd: "etcd"}}
	p := load.Plan{Connections: 2, Depth: 1, Contended: 1, HotKeys: 1}
	err := new(trial).run(t.Context(), r.etcd(1), func(running *trial) error {
		for p.Duration = 200 * time.Millisecond; p.Duration < time.Minute; p.Duration *= 4 {
			if res, err := throughEtcdGateway(running).Run(t.Context(), p); err != nil || res.Pairs > 2 {
				return err
			}
		}
		return errors.New("hardly a pair was finished")
	})
	if err != nil {
		t.Error(err)
	}
}
