package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/tools/internal/load"
)

// overHTTP compares three nodes in quorum mode with three members of etcd. Each caller has
// its own key and connection, and every node has a third of the callers.
func overHTTP(r *round) {
	r.loadOverHTTP(func(stile, etcd *sample) {
		r.report("throughput against etcd's lock through its gateway", way{name: "quorum mode"}, stile.rate/etcd.rate, atLeast(3))
	})
}

func (r *round) loadOverHTTP(report func(stile, etcd *sample)) {
	addrs := make([]string, 3)
	for i := range addrs {
		var err error
		if addrs[i], err = ports.Addr("127.0.0.1"); err != nil {
			r.fail(err)
			return
		}
		defer ports.Free(addrs[i])
	}
	quorum := r.stile(len(addrs), "--replication", "quorum")
	nodes := quorum
	nodes.args = func(c *rig.Cluster, n *rig.Node) []string { return append(quorum.args(c, n), "--http", addrs[n.ID-1]) }
	p := r.plan(nonces, 64, 1)
	p.Keys = p.Slots()
	stile := r.load("Stile", nodes, func(*trial) load.Driver { return httpDriver{addrs, stileOverHTTP} }, p)
	etcd := r.load("etcd", r.etcd(len(addrs)), throughEtcdGateway, p)
	r.run()
	report(stile, etcd)
}

// httpDriver spreads the slots of a plan over the addresses.
type httpDriver struct {
	addrs []string
	// prepare returns how a caller acquires, for so long at least.
	prepare func(context.Context, *httpCaller, time.Duration) (httpAcquire, error)
}

type httpAcquire func(ctx context.Context, key string, lease time.Duration) (load.Lock, error)

func (d httpDriver) Run(ctx context.Context, p load.Plan) (_ *load.Result, err error) {
	limit := p.Warmup + p.Duration + time.Minute
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	acquires := make([]httpAcquire, p.Slots())
	for i := range acquires {
		c := &httpCaller{addr: d.addrs[i%len(d.addrs)], Transport: http.Transport{MaxConnsPerHost: 1}}
		defer c.CloseIdleConnections()
		if acquires[i], err = d.prepare(ctx, c, limit); err != nil {
			return nil, err
		}
	}
	return load.Library{Acquire: func(ctx context.Context, slot int, key string, lease time.Duration) (load.Lock, error) {
		return acquires[slot](ctx, key, lease)
	}}.Run(ctx, p)
}

// httpCaller is one connection.
type httpCaller struct {
	http.Transport
	addr string
}

type object = map[string]any

// call sends JSON, and decodes the response, which must have the status 200.
func (c *httpCaller) call(ctx context.Context, method, path string, params object, answer any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := c.RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if body, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	switch status := response.StatusCode; {
	case status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s %s: %.200s", load.ErrRefused, method, path, body)
	case status != http.StatusOK:
		return fmt.Errorf("%s %s: %s: %.200s", method, path, response.Status, body)
	case json.Unmarshal(body, answer) != nil:
		return fmt.Errorf("%w: %s %s: %.200q", load.ErrWrong, method, path, body)
	}
	return nil
}

// httpLock has the request that releases it.
type httpLock struct {
	caller       *httpCaller
	token        uint64
	method, path string
	params       object
}

func (l httpLock) Token() uint64 { return l.token }

func (l httpLock) Release(ctx context.Context) error {
	return l.caller.call(ctx, l.method, l.path, l.params, new(struct{}))
}

// checked fails without a token, as the load would then not check that tokens rise.
func (l httpLock) checked(err error) (load.Lock, error) {
	if err == nil && l.token == 0 {
		err = fmt.Errorf("%w: a grant has no token", load.ErrWrong)
	}
	return l, err
}

func stileOverHTTP(_ context.Context, c *httpCaller, _ time.Duration) (httpAcquire, error) {
	return func(ctx context.Context, key string, lease time.Duration) (load.Lock, error) {
		var grant struct {
			Token uint64 `json:"token,string"`
		}
		path := "/v1/locks/" + key
		err := c.call(ctx, http.MethodPost, path, object{"wait": 30, "lease": lease.Seconds()}, &grant)
		return httpLock{c, grant.Token, http.MethodDelete, path, object{"token": strconv.FormatUint(grant.Token, 10)}}.checked(err)
	}, nil
}

func throughEtcdGateway(t *trial) load.Driver {
	d := httpDriver{prepare: etcdOverHTTP}
	for _, n := range t.cluster.Nodes() {
		d.addrs = append(d.addrs, n.Listen)
	}
	return d
}

// etcdOverHTTP takes one lease for all locks of the caller.
func etcdOverHTTP(ctx context.Context, c *httpCaller, limit time.Duration) (httpAcquire, error) {
	var lease struct{ ID string }
	err := c.call(ctx, http.MethodPost, "/v3/lease/grant", object{"TTL": int(limit.Seconds())}, &lease)
	return func(ctx context.Context, key string, _ time.Duration) (load.Lock, error) {
		var grant struct {
			Key    string
			Header struct {
				Revision uint64 `json:"revision,string"`
			}
		}
		err := c.call(ctx, http.MethodPost, "/v3/lock/lock", object{"name": []byte(key), "lease": lease.ID}, &grant)
		return httpLock{c, grant.Header.Revision, http.MethodPost, "/v3/lock/unlock", object{"key": grant.Key}}.checked(err)
	}, err
}
