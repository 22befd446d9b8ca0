# The settings of stiled as a service: flag names without the dashes, see
# `stiled --help` or stiled(1). Unknown settings are errors.
#
# After a change here, check the file and restart the node. In a cluster, first check that
# `stile status` reports no problems. Then restart one node at a time, lowest priority first,
# and wait until it is ready (`systemctl` returns sooner):
#
#   sudo -u stile stiled --config /etc/stile/stiled.yaml --check
#   systemctl restart stiled &&
#     timeout 60 sh -c 'until stiled --config /etc/stile/stiled.yaml --check readyz; do sleep 1; done'
#
# The node reloads changed files in /etc/stile/secrets within 10 s, or at once on
# `systemctl reload stiled`. It closes the connections that use a removed secret, and
# `journalctl -u stiled` says what was reloaded. To change the cluster secret, replace it on all
# nodes within a minute and don't restart them: nodes with different secrets reject each other.

# A single node that serves this machine. For a node that serves other machines, or for a
# cluster, `stile setup create` makes this file, with all secrets and certificates.
listen: 127.0.0.1:5625
admin: 127.0.0.1:5626
state-dir: /var/lib/stile

# By default, the node keeps its locks in `state-dir`, so they survive a restart. Quorum
# mode also rules out split brain in a cluster, but needs a majority of the nodes. Async mode
# is faster, but a restart frees its locks. All nodes need the same mode. To change to or from
# quorum mode, stop the nodes one at a time. From sync mode, `stiled --force-new-cluster` on the
# last one keeps the locks. Run `stiled --discard-log` on every other node. Leaving quorum mode
# frees all locks, and needs `stiled --discard-log` on each node.
#
#replication: quorum

# For clients on other machines: an address that they reach, a secret that they must
# give, and TLS, which follows. Files in /etc/stile/secrets are readable by root and the group stile:
#
#   head -c 24 /dev/urandom | base64 | tr -d '/+=' |
#     install -m 640 -g stile /dev/stdin /etc/stile/secrets/clients
#
# While you change the secret, the file may have the old and the new one, one per line.
#
#listen: 10.0.0.1:5625
#secret-file: /etc/stile/secrets/clients

# TLS, for clients, nodes and the admin port beyond this machine: the certificate of this
# node, followed by its intermediates; its key; the authority of clients' and nodes'
# certificates. In a cluster, stop all nodes before you turn TLS on or off, which frees all
# locks in async mode. The group stile can't read certbot's files, so copy them in
# its deploy hook:
#
#   cd "$RENEWED_LINEAGE" && install -m 640 -g stile fullchain.pem /etc/stile/secrets/node.pem &&
#     install -m 640 -g stile privkey.pem /etc/stile/secrets/node.key
#
#tls-cert: /etc/stile/secrets/node.pem
#tls-key: /etc/stile/secrets/node.key
#tls-client-ca: /etc/stile/secrets/ca.pem

# Instead of TLS, if nobody else can read the network's traffic: secrets cross it in clear
# text. The clients then need STILE_PLAINTEXT=true.
#
#plaintext: true

# A secret for operators, who need it to break locks and to move the active role.
#
#admin-secret-file: /etc/stile/secrets/admin

# A read-only secret for `stile status`, Prometheus and dashboards.
#
#read-secret-file: /etc/stile/secrets/read

# Admin requests over loopback need a secret too. That is the default if clients must
# authenticate. Otherwise set it before a proxy on this machine publishes `admin`.
#
#admin-require-secret: true

# For clients behind one address, such as a load balancer: a standby forwards them to the active node.
#
#listen-forward: 10.0.0.1:5628

# Locks over HTTP, with the secret and the TLS of `listen`.
#
#http: 10.0.0.1:5627

# How many requests may wait for a change of a key's holder.
#
#max-watchers: 100000

# Accounts for teams, each with its own secret, prefixes of keys and quotas. The node
# reloads the file like the secrets. An entry:
#
#   billing:
#     secret-file: /etc/stile/secrets/billing
#     keys: [billing/]
#     max-held: 100000
#
#accounts-file: /etc/stile/accounts.yaml

# A record of ended grants and refused requests, for all keys or for some. The node notices
# a rotation without a signal. For /etc/logrotate.d/stile:
#
#   /var/log/stile/audit.jsonl {
#     su stile stile
#     daily
#     rotate 30
#     missingok
#     nocreate
#     compress
#     delaycompress
#   }
#
#audit-log: /var/log/stile/audit.jsonl
#audit-prefixes:
#  - billing/

# A cluster: the same list on every node, highest priority first, and one more secret,
# the same on every node. With names in the list, such as lock1:5625, write
# `listen: :5625` and `advertise: lock1:5625`: Debian's /etc/hosts resolves a host's own
# name to 127.0.1.1, which no other node can reach.
#
#peers:
#  - 10.0.0.1:5625
#  - 10.0.0.2:5625
#  - 10.0.0.3:5625
#cluster-secret-file: /etc/stile/secrets/cluster

# For a cluster that is not in quorum mode: a starting node that hears from no peer waits
# at least this long before it becomes active. The default is 1s, but in the default mode, a
# node that may lack locks waits 30s. Allow for the time that the network needs after a reboot.
#
#startup-timeout: 30s
