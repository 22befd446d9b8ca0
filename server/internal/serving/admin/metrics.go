package admin

import (
	"net/http"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/histogram"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/certs"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// snapshot is the state of a node at the time of a scrape.
type snapshot struct {
	Status   node.Status
	Counts   *node.Counts
	Epoch    uint32
	Ready    bool
	Serving  bool
	Cluster  contract.Status
	Problems int
	Disk     *raftlog.Status // nil without a quorum

	Started       time.Time
	LogLines      uint64            // dropped
	AdminRefused  map[string]uint64 // by reason
	Certificates  []certs.Expiry
	FailedReloads int
	Accounts      []node.AccountUse
	AuditLines    uint64 // dropped

	Ages node.Ages
}

// newMetrics returns a registry with the metrics of the node, the process and the
// Go runtime. take is called at each scrape: it adds up what the shards have
// counted under their own locks.
func newMetrics(take func() snapshot) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collector{take},
	)
	return r
}

// metric is a metric as docs/monitoring.md describes it.
type metric struct {
	name, typ, labels, help string
	// value is a number, a bool, a histogram, or a map with one of these for each value of
	// the label. Without a value (a nil pointer) the metric is absent.
	value any
}

const (
	counter = "counter"
	gauge   = "gauge"
	histo   = "histogram"
)

// metricsOf returns all metrics, in the order of docs/monitoring.md.
func metricsOf(s *snapshot) []metric {
	n := countsOf(s.Counts)
	roles := map[string]bool{}
	for _, r := range []contract.Role{contract.Joining, contract.Standby, contract.Candidate, contract.Active} {
		roles[r.String()] = s.Cluster.Role == r.String()
	}
	expiries, lifetimes := map[string]int64{}, map[string]float64{}
	for _, e := range s.Certificates {
		expiries[e.Which] = e.At.Unix()
		if e.Lifetime > 0 {
			lifetimes[e.Which] = e.Lifetime.Seconds()
		}
	}
	refusals := map[string]uint64{}
	for _, code := range protocol.Codes() {
		refusals[code.String()] = s.Counts.Refused[code]
	}
	var inSync *int
	if s.Cluster.Sync && len(s.Cluster.Peers) > 0 {
		inSync = new(len(s.Cluster.InSync))
	}
	var logBytes, freeBytes *int64
	var writes *histogram.Counts
	if d := s.Disk; d != nil {
		logBytes, writes = &d.Bytes, &d.Writes
		if d.Free >= 0 {
			freeBytes = &d.Free
		}
	}
	accounts := metricsOfAccounts(s.Accounts)
	return []metric{
		{"stile_build_info", gauge, "version, commit, go", "Always 1; the labels identify the build.", map[string]int{buildinfo.Version() + ", " + buildinfo.Commit() + ", " + runtime.Version(): 1}},
		{"stile_role", gauge, "role", "1 for the node's current role, 0 for the others: joining, standby, candidate, active.", roles},
		{"stile_ready", gauge, "", "1 if /readyz returns 200.", s.Ready},
		{"stile_problems", gauge, "", "Number of problems that an operator needs to fix. `stile status` lists them.", s.Problems},
		{"stile_serving", gauge, "", "1 if the node is granting locks. 0 on a standby, and on an active node that temporarily can't grant.", s.Serving},
		{"stile_stopping", gauge, "", "1 while the node shuts down.", s.Status.Stopping},
		{"stile_epoch", gauge, "", "Epoch of the fencing tokens that this node grants; 0 if it was never active.", s.Epoch},
		{"stile_start_time_seconds", gauge, "", "Start time of the process, in seconds since 1970.", float64(s.Started.UnixMilli()) / 1e3},
		{"stile_cannot_persist", gauge, "", "1 while the node can't write to its state directory. Such a node can't become active. An active node stops serving if it can't store a change or a new epoch.", s.Cluster.CannotPersist},
		{"stile_wal_bytes", gauge, "", "Size of the Raft log (write-ahead log) on disk. Only in quorum mode.", logBytes},
		{"stile_wal_free_bytes", gauge, "", "Free space on the volume of the Raft log, if its file system reports it. Only in quorum mode.", freeBytes},
		{"stile_wal_write_seconds", histo, "", "Duration of a write to the Raft log, including fsync. Only in quorum mode.", writes},
		{"stile_log_lines_dropped_total", counter, "", "Log lines dropped because the reader of standard error was too slow or gone.", s.LogLines},
		{"stile_admin_refusals_total", counter, "reason", "Requests to the admin port refused because their secret was missing or wrong.", s.AdminRefused},
		{"stile_certificate_expiry_timestamp_seconds", gauge, "certificate", "When a certificate expires, in seconds since 1970. The label is `node` for the node's certificate, `chain` for the CA in --tls-cert that expires first, and `authority` for the CA in --tls-client-ca or --tls-ca that expires first. Absent without TLS.", expiries},
		{"stile_certificate_lifetime_seconds", gauge, "certificate", "Total validity period of the node's certificate (`node`), of the CA in --tls-cert that expires first (`chain`), and of the trusted CA that expires first (`authority`). Absent without TLS.", lifetimes},
		{"stile_reload_failed", gauge, "", "Number of settings whose file could not be reloaded. The node keeps using the previous content.", s.FailedReloads},
		{"stile_connections", gauge, "", "Open client connections.", s.Status.Connections},
		{"stile_connections_accepted_total", counter, "", "Connections accepted on the client port, including those of peers.", s.Counts.Accepted},
		{"stile_connections_rejected_total", counter, "", "Connections rejected by --max-connections or --max-connections-per-address.", s.Counts.Rejected},
		{"stile_connections_reset_total", counter, "", "Connections reset by the node: the client did not read its replies, or a reply could no longer be delivered.", s.Counts.Reset},
		{"stile_held_keys", gauge, "", "Keys that are held. A standby counts the keys in its copy of the lock table.", s.Status.Held},
		{"stile_holders", gauge, "", "Holders of all keys. A semaphore or a read lock can have several holders.", s.Status.Holders},
		{"stile_waiters", gauge, "", "Waiting acquires. A standby counts only acquires that have a nonce, because other acquires are not replicated.", s.Status.Waiting},
		{"stile_watchers", gauge, "", "Requests that wait for a change of a key's holder.", s.Status.Watching},
		{"stile_oldest_grant_seconds", gauge, "", "Age of the oldest held lock, not counting finished `once` jobs; 0 if no key is held. With a large lock table, the value comes from a background scan, and is absent while unknown.", secondsOf(s.Ages.Grant)},
		{"stile_oldest_job_seconds", gauge, "", "Like stile_oldest_grant_seconds, but ignores semaphores, read locks and likely leaders. A holder is a likely leader if its lock has a value, or if the first waiter has no time limit.", secondsOf(s.Ages.Job)},
		{"stile_oldest_waiter_seconds", gauge, "", "Longest current wait of a client at the head of a queue; 0 if no client is waiting. With a large lock table, the value comes from a background scan, and is absent while unknown.", secondsOf(s.Ages.Waiter)},
		{"stile_table_scan_age_seconds", gauge, "", "Time since the start of the scan that found the oldest grant and waiter. 0 with fewer than 50,000 holders; absent before the first scan has ended.", secondsOf(s.Ages.Scan)},
		{"stile_connections_on_hold", gauge, "", "Connections whose requests are on hold during a failover or handoff.", s.Status.OnHold},
		{"stile_grants_total", counter, "kind", "Grants sent to clients: immediate (the key was free), queued (after a wait in the queue), repeated (sent again for the same nonce), adopted (taken over from another active node when a partition ended).", n.Grants},
		{"stile_grants_ended_total", counter, "reason", "Ended grants: released (includes finished `once` jobs whose period is over), cancelled, expired, broken (by an operator), undone (the connection broke before the grant was delivered), partition (two active nodes had granted the key).", n.GrantsEnded},
		{"stile_timeouts_total", counter, "kind", "Acquires that ended without the lock: limit (the wait time ran out), no_wait (the key was held and the client did not want to wait), cancelled.", n.Timeouts},
		{"stile_renewals_total", counter, "", "Renewed leases.", s.Counts.Renewals},
		{"stile_cancels_total", counter, "", "Answered cancel requests, with or without effect.", s.Counts.Cancels},
		{"stile_redirects_total", counter, "", "Requests answered with the address of the active node.", s.Counts.Redirects},
		{"stile_refusals_total", counter, "code", "Refused requests, by error code (SPEC.md 5.3).", refusals},
		{"stile_wait_seconds", histo, "", "Time from the first request for a key to its grant, across failovers. Immediate grants count, usually as 0.", &s.Counts.Wait},
		{"stile_hold_seconds", histo, "", "Duration of grants that were made and ended on the same active node.", &s.Counts.Hold},
		{"stile_next_grant_seconds", histo, "", "Time that the node takes to pass a lock on: from the release or the end of the lease until the next waiter's grant is written to its socket.", &s.Counts.GrantNext},
		{"stile_account_held", gauge, "account", "Locks that the account holds.", accounts.held},
		{"stile_account_waiting", gauge, "account", "Waiting requests of the account.", accounts.waiting},
		{"stile_account_connections", gauge, "account", "Connections of the account to this node.", accounts.connections},
		{"stile_account_quota_used_ratio", gauge, "account, quota", "The account's usage divided by its quota. 1 means that the quota is reached.", accounts.quotas},
		{"stile_account_grants_total", counter, "account", "Locks granted to the account.", accounts.grants},
		{"stile_account_wait_seconds_total", counter, "account", "Total time that the account waited for the locks that it was granted.", accounts.waited},
		{"stile_account_refusals_total", counter, "account, code", "Refused requests of the account, by error code: forbidden, over-quota.", accounts.refusals},
		{"stile_audit_lines_dropped_total", counter, "", "Lines that could not be written to the audit log.", s.AuditLines},
		{"stile_cluster_version", gauge, "", "Current cluster version, which rises when all nodes allow a higher version.", s.Cluster.Version},
		{"stile_max_cluster_version", gauge, "", "Highest cluster version that this node allows.", s.Cluster.Speaks},
		{"stile_promotions_total", counter, "", "Times the node became active.", s.Cluster.Promotions},
		{"stile_handoffs_total", counter, "", "Times the node handed the active role off to a peer.", s.Cluster.Handoffs},
		{"stile_step_downs_total", counter, "", "Times the node gave up the active role without a handoff: it met another active node, or in quorum mode it lost its majority or an election.", s.Cluster.StepDowns},
		{"stile_conflicts_total", counter, "", "Keys that two active nodes had granted at the same time, found when a partition ended.", s.Cluster.Conflicts},
		{"stile_table_complete", gauge, "", "1 if the node has the whole lock table of the active node, or is active.", s.Cluster.Complete},
		{"stile_syncing", gauge, "", "1 while the node receives a snapshot of the lock table.", s.Cluster.Syncing},
		{"stile_in_sync_standbys", gauge, "", "Standbys that keep up with this active node and confirm its changes; 0 on a node that is not active. Only with peers, in sync and quorum mode.", inSync},
		{"stile_peer_settings_differ", gauge, "peer", "1 if the peer differs from this node in --replication, --failure-timeout, client authentication or the cluster secret, or if one refuses the other's certificate. 0 while the peer is unreachable.", ofPeers(s, func(p *contract.PeerStatus) any { return len(p.Differs) > 0 })},
		{"stile_peer_reachable", gauge, "peer", "1 if the connection to the peer with that id is up.", ofPeers(s, func(p *contract.PeerStatus) any { return p.Reachable })},
		{"stile_peer_max_cluster_version", gauge, "peer", "Highest cluster version that the peer allowed when it was last connected; 0 if it has never been connected.", ofPeers(s, func(p *contract.PeerStatus) any { return p.Speaks })},
		{"stile_replication_lag_records", gauge, "peer", "Changes from this node that the peer has not applied yet. Absent while the peer lacks a complete lock table.", ofPeers(s, func(p *contract.PeerStatus) any { return p.Lag })},
		{"stile_replication_lag_seconds", gauge, "peer", "On the active node: how long the peer has been behind. Absent while the peer has no complete table.", ofPeers(s, func(p *contract.PeerStatus) any { return p.LagSeconds })},
		{"stile_peer_silent_seconds", gauge, "peer", "Time since the peer last answered a heartbeat. Absent if it never has.", ofPeers(s, func(p *contract.PeerStatus) any { return p.SilentSeconds })},
	}
}

// secondsOf returns nil for nil.
func secondsOf(d *time.Duration) *float64 {
	if d == nil {
		return nil
	}
	return new(d.Seconds())
}

// ofPeers returns the values of all peers by their ids.
func ofPeers(s *snapshot, value func(*contract.PeerStatus) any) map[string]any {
	all := map[string]any{}
	for i := range s.Cluster.Peers {
		p := &s.Cluster.Peers[i]
		all[strconv.Itoa(int(p.ID))] = value(p)
	}
	return all
}

type collector struct{ take func() snapshot }

// Describe implements prometheus.Collector. Without descriptions, the registry checks what it
// gets at each scrape.
func (c collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	s := c.take()
	for _, m := range metricsOf(&s) {
		if v := reflect.ValueOf(m.value); v.Kind() == reflect.Map {
			for label, value := range v.Seq2() {
				m.collect(out, value.Interface(), strings.Split(label.String(), ", ")...)
			}
		} else {
			m.collect(out, m.value)
		}
	}
}

func (m *metric) collect(out chan<- prometheus.Metric, value any, labels ...string) {
	var names []string
	if m.labels != "" {
		names = strings.Split(m.labels, ", ")
	}
	desc, typ := prometheus.NewDesc(m.name, m.help, names, nil), prometheus.GaugeValue
	if m.typ == counter {
		typ = prometheus.CounterValue
	}
	switch v := reflect.Indirect(reflect.ValueOf(value)); {
	case !v.IsValid():
	case m.typ == histo:
		h := value.(*histogram.Counts)
		below, sum := make(map[float64]uint64, len(histogram.Bounds)), uint64(0)
		for i, bound := range histogram.Bounds {
			sum += h.N[i]
			below[bound.Seconds()] = sum
		}
		out <- prometheus.MustNewConstHistogram(desc, h.Count(), h.Sum/1e9, below)
	case v.Kind() == reflect.Bool:
		out <- prometheus.MustNewConstMetric(desc, typ, map[bool]float64{true: 1}[v.Bool()], labels...)
	default:
		out <- prometheus.MustNewConstMetric(desc, typ, v.Convert(reflect.TypeFor[float64]()).Float(), labels...)
	}
}

// scraped returns the state for Prometheus.
func (s *Server) scraped() snapshot {
	snap, _ := s.snapshot()
	snap.Ages = s.cfg.Node.Ages()
	snap.Accounts, snap.AuditLines = s.cfg.Node.Accounts(), s.cfg.Node.AuditDropped()
	if s.cfg.Disk != nil {
		snap.Disk = s.cfg.Disk()
	}
	return snap
}

// maxScrapes is how many scrapes are served at the same time.
const maxScrapes = 4

func (s *Server) scrapeHandler() http.Handler {
	return promhttp.HandlerFor(newMetrics(s.scraped), promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}
