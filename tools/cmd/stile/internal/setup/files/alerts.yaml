# Alert rules. monitoring.md of the manual describes the metrics. All nodes of a cluster
# must have the same `job`. If that is not named stile, change each job="stile".
#
# severity: page (act now), ticket (act today), info.
groups:
  - name: stile
    rules:
      - alert: StileNodeDown
        expr: up{job="stile"} == 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes"
          runbook: "Clients don't notice while another node serves, but one more failure may stop the service. `stile status` shows whether the other nodes reach it. If they do, check its admin address, the secret of the scrape and the network of Prometheus: request its /healthz on its own machine. If they don't, check whether the process runs, and start it."
      - alert: StileNoNodeServes
        # stile_serving is absent if all nodes are down, up if no target is left.
        expr: (sum by (job) (stile_serving) or 0 * sum by (job) (up{job="stile"})) == 0 or absent(up{job="stile"})
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "No node of {{ $labels.job }} grants locks"
          runbook: "No lock is granted, renewed or released. `stile status` shows each node's role and the reason, how it treats clients, and all problems. No node answers: start them, and a node with an empty state directory last; in async mode all locks are then free, and new tokens are greater than the old ones. A node 'may lack confirmed locks': start the node that it names, or it serves after 30 s. Clients are 'refused': with --replication quorum, no majority of the nodes is reachable; start them, and if they run, check the network, the cluster secret and the certificates. Only if they are lost for good, see stiled --force-new-cluster. Nodes wait for each other ('joining', 'there can be no link'): compare network, cluster secret, certificates and --peers; to serve at once, stop the node with the wrong settings."
      - alert: StileTwoActives
        expr: sum by (job) (stile_role{role="active"}) > 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} are active at the same time"
          runbook: "A key may have two holders now; resources that check fencing tokens are safe. `stile status` shows which nodes serve and which peers they reach. (1) In async or sync mode, they don't reach each other: repair the network; the one of lower priority then steps down within seconds. If that takes long, stop (SIGTERM) the node that clients don't reach, or else the one of lower priority; its locks are lost. (2) They 'belong to separate clusters': a node without --peers, or with other ones, never steps down. Stop it and start it with the --peers of the others. If the clusters are separate on purpose, give each a job of its own."
      - alert: StileNotReady
        expr: stile_ready == 0 and stile_stopping == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          runbook: "The node runs but can't serve or take over. `stile status` shows its role and the reason, its /readyz why it is not ready. If a standby does not get the complete lock table, check its CPU and the network to the active node. Don't stop another node before this one is ready."
      - alert: StileRoleChangesOften
        expr: sum by (job) (increase(stile_promotions_total[1h])) > 5
        labels: {severity: ticket}
        annotations:
          summary: "Nodes of {{ $labels.job }} became active {{ $value | humanize }} times in an hour"
          runbook: "Each change delays clients for a moment, and in async mode may lose a grant. `stile status` shows the current roles; /status of each node (or the page at its admin address) has the last changes with reasons. If its log says that the node was paused, the machine is overloaded: give the node more CPU, or raise --heartbeat and --failure-timeout on all nodes. If a node crashes and restarts, read its log. To stop the changes at once, stop that node."
      - alert: StileRestartsOften
        # Counters start at 0 with each process, so they can't show a crash loop.
        expr: changes(stile_start_time_seconds[1h]) > 3
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times in an hour"
          runbook: "The last log lines before each start have the reason. If there is none, the process was killed: out of memory, a failed liveness probe, or the watchdog of the service manager. `stile status` (UP) shows how long it has been running. In async mode, a node without peers loses all locks at each restart. In a cluster, stop the node until the reason is found, if another one serves."
      - alert: StileSteppedDown
        expr: increase(stile_step_downs_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} gave up the active role without a handoff"
          runbook: "The changes in /status have the reason. In quorum mode, the node lost its majority or was replaced, and no key had two holders: if `stile status` shows nodes that are down, start them. In async and sync mode, it met another active node after a partition or a long pause; if both had granted the same keys, StileConflictingGrants fires too. Find out what separated the nodes."
      - alert: StileConflictingGrants
        expr: increase(stile_conflicts_total[1h]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanize }} keys were granted on both sides of a partition"
          runbook: "Two clients held the same key at the same time, until the grant with the lower token was ended. Make sure that the resources behind these locks check fencing tokens; if one does not, check its data for the time of the partition. The changes in /status and the log of the active node have that time. `stile status` shows whether the partition is over."
      - alert: StileNoStandbyInSync
        expr: stile_in_sync_standbys == 0 and on (job, instance) stile_role{role="active"} == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "No standby of {{ $labels.instance }} is in sync"
          runbook: "In sync mode, only the active node has the new grants: if it fails, a standby waits 30 s for it, and then serves without them. In quorum mode, no grant is lost, but answers are slow. `stile status` shows whether the standbys run and are reachable, their LAG, and IN SYNC. Start those that are down. If one lags, check its CPU and the network to the active node; it is in sync again once it has caught up. Don't stop the active node meanwhile."
      - alert: StileReplicationLag
        # Without a quorum, the metric of a standby that is steadily 8 s behind rises from 0 to 8 again and again.
        # `for` is longer than the range, so that a single peak raises no alert.
        # A standby that is down has its own alert.
        expr: max_over_time(stile_replication_lag_seconds[2m]) > 5 unless on (job, instance, peer) stile_peer_reachable == 0
        for: 3m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}"
          runbook: "In async mode, the changes of this time are lost if the active node fails. In quorum mode, this standby does not help a majority. `stile status` shows LAG and the standby's problems; check its CPU, the network between the two, and in quorum mode its disk. Restart a standby that does not catch up: it then copies the whole lock table."
      - alert: StilePeerUnreachable
        # If as many nodes are down as are unreachable, StileNodeDown says it all. A broken link makes both its ends unreachable.
        expr: >-
          stile_peer_reachable == 0 and on (job, instance) stile_stopping == 0
          unless on (job) count by (job) (min by (job, peer) (stile_peer_reachable) == 0) <= count by (job) (up{job="stile"} == 0)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} can't reach node {{ $labels.peer }}"
          runbook: "The cluster survives fewer failures. `stile status` shows the reason below its tables: the peer does not run, or its address, secret, certificate or route is wrong. Each pair of nodes must reach each other in both directions, at the addresses in --peers. If the node is gone for good, remove it from the lists (cluster.md in the manual)."
      - alert: StilePeerSettingsDiffer
        # Settings are changed on one node after the other, which takes time.
        expr: stile_peer_settings_differ == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} and node {{ $labels.peer }} have different settings"
          runbook: "`stile status` shows the difference below its tables: --replication, --failure-timeout, what clients must present, the cluster secret, or a certificate that the other node refuses. Make them equal, or finish the change of the secret or the CA, before you restart a node. With different client secrets, a failover locks clients out. With another cluster secret or CA, the nodes can't connect again once their link breaks."
      - alert: StileCannotPersist
        expr: stile_cannot_persist == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} can't write its state directory"
          runbook: "The disk is full or read-only, or rights are missing: the log has the error. The node can't become active. In sync mode, an active node hands its role off, and without a standby its answers wait. In async mode, an active node serves until its fencing tokens run out, then hands its role off. In quorum mode, a node whose disk hangs serves no clients and counts for no majority. Free some space in --state-dir, or fix the rights: the node retries by itself. `stile status` shows which other nodes could take over."
      - alert: StileNextGrantSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(stile_next_grant_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "1% of the waiting clients of {{ $labels.job }} get a free key later than {{ $value | humanizeDuration }} after its release"
          runbook: "`stile top` shows grants per second and the longest queues. The active node lacks CPU, or in sync mode its disk or its only standby in sync is slow, which `stile status` reports as a problem. In quorum mode, a majority of the disks may be slow: see stile_wal_write_seconds. A client that does not read its replies delays only itself."
      - alert: StileManyLeasesExpire
        expr: >-
          sum by (job) (rate(stile_grants_ended_total{reason="expired"}[15m]))
          > 0.1 * sum by (job) (rate(stile_grants_ended_total[15m]))
          and sum by (job) (rate(stile_grants_ended_total{reason="expired"}[15m])) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "More than 10% of the grants of {{ $labels.job }} end because their lease expires"
          runbook: "Holders crash, forget to release, or work longer than their lease; only fencing tokens then protect the resource. `stile top` shows EXPIRED/s of each node (in a wide terminal), `stile keys` the holders: 'gone' marks disconnected ones. Renew leases (Do in the Go client does), or request longer ones."
      - alert: StileJobRunsLong
        # Raise the hour if your longest job takes more.
        expr: stile_oldest_job_seconds > 3600 and on (job, instance) stile_serving == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A job has held a lock of {{ $labels.job }} for {{ $value | humanizeDuration }}"
          runbook: "The job may hang while it renews its lease, so that later runs are skipped or time out. `stile top` shows the keys held the longest (press h), with their holders. If the process hangs, kill it, which ends the lock. `stile lock --max-hold 1h` limits the time of a job. If the holder is an elected leader without other candidates, give it a value (`stile lead --value`): this alert then ignores it."
      - alert: StileWaitersPileUp
        # Runs that wait without a limit behind a hung job look like candidates behind a leader, but their number keeps rising.
        expr: >-
          stile_oldest_waiter_seconds > 3600
          and min_over_time(stile_waiters[1h]) > min_over_time(stile_waiters[1h] offset 1h)
          and min_over_time(stile_waiters[1h] offset 1h) > min_over_time(stile_waiters[1h] offset 2h)
          and on (job, instance) stile_serving == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "More and more clients of {{ $labels.job }} wait, the first for {{ $value | humanizeDuration }}"
          runbook: "A job may hang while its later runs queue up behind it. `stile top` shows the longest queues and their holders. If a holder hangs, first stop the waiting runs that you don't need, and then kill the holder. `stile lock --max-hold 1h` limits the time of a job."
      - alert: StileLockHeldLong
        # Elected leaders hold their key as long as they live. If you have some, remove this rule.
        expr: stile_oldest_grant_seconds > 86400 and on (job, instance) stile_serving == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A lock of {{ $labels.job }} has been held for {{ $value | humanizeDuration }}"
          runbook: "A job that hangs may renew its lease forever, and each later run waits or is skipped. `stile top` shows the keys held the longest, with holder and address. Check that process: if it hangs, kill it, which ends the lock. If it is surely dead or harmless, break the lock with `stile break KEY --token N`. `stile lock --max-hold 6h` limits the time of a job."
      - alert: StileNoRoom
        expr: sum by (job) (increase(stile_refusals_total{code="no-room"}[10m])) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} refuses new locks"
          runbook: "Too many locks are held for --max-held, the memory or the disk: `stile status` says which, and `stile keys` who holds them. Releases and renewals go on. Stop the client that takes them, or raise the limit."
      - alert: StileDiskFillsUp
        expr: stile_wal_free_bytes < stile_wal_bytes or stile_wal_free_bytes < 16 * 1024 * 1024
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left for its locks"
          runbook: "`stile status` shows the sizes. Enlarge the volume of the state directory on all nodes, before new locks are refused. Never delete files there: they are the locks."
      - alert: StileSlowDisk
        expr: histogram_quantile(0.9, rate(stile_wal_write_seconds_bucket[10m])) > 0.25
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Writes of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          runbook: "Each answer waits for the disks of a majority. `stile status` shows which node is active. Give the state directory a faster disk, or one that nothing else writes to."
      - alert: StileProblem
        # Other alerts cover the problem for each unreachable peer, and that of an active node which reaches none.
        expr: >-
          stile_problems > 0
          unless on (job, instance) stile_problems <= on (job, instance) (
            count by (job, instance) (stile_peer_reachable == 0)
            + on (job, instance) (max by (job, instance) (stile_peer_reachable) == bool 0) * on (job, instance) stile_role{role="active"})
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $value }} problems"
          runbook: "`stile status` lists them below its tables, each with its cause and what to do."
      - alert: StileQueueFull
        expr: sum by (job) (increase(stile_refusals_total{code="queue-full"}[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} refuses acquires because queues are full"
          runbook: "Too many clients wait. `stile top` shows the longest queues and the holders. If a holder hangs and is surely dead or harmless, break its lock with `stile break KEY --token N`. If so many waiting clients are expected, raise --max-waiters-per-key or --max-waiters."
      - alert: StileQuotaNearlyUsedUp
        # Standbys count the locks too, and each node counts its own connections.
        expr: max by (job, account, quota) (stile_account_quota_used_ratio) > 0.9
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Account {{ $labels.account }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its {{ $labels.quota }}"
          runbook: "At 100% the account's new locks, waits or connections are refused; other accounts are not affected. `stile keys` with its prefix shows what it holds and waits for. If its clients leak locks or connections, restart them. If so many are expected, raise the quota in --accounts-file on all nodes, which reload it within 10 s."
      - alert: StileOverQuota
        expr: sum by (job, account) (increase(stile_account_refusals_total{code="over-quota"}[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} refuses account {{ $labels.account }}, which has used up a quota"
          runbook: "The errors of its clients name the quota, and stile_account_quota_used_ratio shows its use. Releases and renewals go on. `stile keys` with its prefix shows what the account holds and waits for. Stop the client that takes too much, or raise the quota in --accounts-file on all nodes, which reload it within 10 s."
      - alert: StileWrongSecrets
        expr: sum by (job, instance) (rate(stile_refusals_total{code="unauthorized"}[5m])) > 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Clients without the right secret connect to {{ $labels.instance }}"
          runbook: "A deployment with an old secret, or an attack: the log has an address once a minute. Give that client the right secret, or block it in the firewall. `stile status` shows addresses that send many different secrets; clients with the right secret are still served. If all clients are refused, the --secret-file of this node differs from that of its peers: `stile status` shows that too."
      - alert: StileAdminWrongSecrets
        expr: sum by (job, instance) (increase(stile_admin_refusals_total{reason!="missing"}[10m])) > 10
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value | humanize }} requests to the admin port of {{ $labels.instance }} had a wrong secret"
          runbook: "A scraper, script or dashboard with an old secret, or an attack: 'admin request refused: wrong secret' in the log has the address, once a minute. `stile status` shows addresses that send many different secrets. Requests with the right secret are still served. Correct or stop the client."
      - alert: StileConnectionsRejected
        expr: increase(stile_connections_rejected_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} rejects connections at its limit"
          runbook: "New clients can't connect. `stile status` shows CONNECTIONS, and 'connection refused at a limit' in the log names the limit and a client. Clients may leak connections or open one per lock, though one to each node is enough: restart them. If so many are expected, raise --max-connections (or --max-connections-per-address) and the limit of file descriptors, one node after the other."
      - alert: StileFewFileDescriptors
        expr: process_open_fds{job="stile"} / process_max_fds{job="stile"} > 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          runbook: "At the limit the node accepts no more connections; open ones are still served. `stile status` shows CONNECTIONS. Raise the limit (ulimit -n, LimitNOFILE) and restart, one node after the other. A node needs --max-connections and some hundred more."
      - alert: StileCertificateExpiresSoon
        # The last fifth of the lifetime, and 14 days at most.
        expr: >-
          stile_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          and stile_certificate_expiry_timestamp_seconds - time() < stile_certificate_lifetime_seconds / 5
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: "`stile status` shows the file below its tables. Replace it: the node reloads it within 10 s, and logs 'changed file reloaded'. For an authority: add its successor to the files of --tls-client-ca and --tls-ca, then replace the certificates of nodes and clients."
      - alert: StileCertificateExpires
        # The last tenth of the lifetime, and 2 days at most.
        expr: >-
          stile_certificate_expiry_timestamp_seconds - time() < 2 * 86400
          and stile_certificate_expiry_timestamp_seconds - time() < stile_certificate_lifetime_seconds / 10
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}: then clients and nodes can't connect"
          runbook: "See StileCertificateExpiresSoon: `stile status` shows the file; replace it now. A negative time means that it has expired: open connections are still served, but new ones fail, and a node does not start with it, so don't restart any."
      - alert: StileReloadFailed
        expr: stile_reload_failed > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} can't load a changed file"
          runbook: "`stile status` shows the file, the reason and the time below its tables. The previous content stays in force. Fix the file: the node retries every 5 s. Don't restart the node before that, as it would not start."
      - alert: StileLogLinesDropped
        expr: increase(stile_log_lines_dropped_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} dropped {{ $value | humanize }} log lines"
          runbook: "The reader of its standard error is too slow or has stopped: the log collector, a full disk, a paused terminal (Ctrl+S). The node still serves, as `stile status` shows; its log has the number of missing lines at their place. Restart the collector, or free some disk space."
      - alert: StileAuditLinesDropped
        expr: increase(stile_audit_lines_dropped_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The audit log of {{ $labels.instance }} lacks {{ $value | humanize }} lines"
          runbook: "The node drops lines before it would delay a lock. `stile status` shows the reason below its tables: free some disk space, fix the rights of the file, or choose fewer keys with --audit-prefixes. The file has the number of missing lines at their place, and `stile history` may still show the grants."
      - alert: StileLockBroken
        expr: increase(stile_grants_ended_total{reason="broken"}[10m]) > 0
        labels: {severity: info}
        annotations:
          summary: "An operator broke a lock at {{ $labels.instance }}"
          runbook: "Somebody used `stile break` or POST /break. The log of the node and the changes in its /status have the key, the holder and the address of the request. If it was not intended, change the admin secret (security.md in the manual)."
