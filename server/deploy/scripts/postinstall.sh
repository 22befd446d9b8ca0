#!/bin/sh
# Runs after the deb or the rpm is installed or upgraded.
#
# It doesn't enable or restart the service: a restart interrupts the clients of a single
# node, and a cluster is upgraded one node at a time. Minor problems only print a
# warning.
set -e
root="$DPKG_ROOT" # set by dpkg --root; the running systemd doesn't manage that root

if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers ${root:+--root="$root"} stile.conf || true
elif [ -z "$root" ] && ! getent passwd stile >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/stile --no-create-home --shell /usr/sbin/nologin stile || true
fi
# Use the numeric id, because names may differ in another root.
group=$(sed -n 's/^stile:[^:]*:\([0-9]*\):.*/\1/p' "$root/etc/group" 2>/dev/null || true)
if [ -n "$group" ]; then
	chgrp "$group" "$root/etc/stile/secrets"
else
	echo "stile: there is no group stile: make the user and the group stile, then: chgrp stile /etc/stile/secrets" >&2
fi

# At a first install, dpkg passes "configure" and no earlier version. The rpm contains this file itself.
settings="$root/etc/stile/stiled.yaml"
if [ "$1" = configure ] && [ ! -e "$settings" ] && [ ! -L "$settings" ]; then
	if [ -z "$2" ]; then
		install -m 644 "$root/usr/share/stile/stiled.yaml" "$settings"
	else
		echo "stile: /etc/stile/stiled.yaml was deleted; for the default settings: cp /usr/share/stile/stiled.yaml /etc/stile/" >&2
	fi
fi

no_node="stile: a machine that only runs jobs needs no node: set STILE_URL_FILE to a file with the URL of the shared nodes, and run: stile check"
if [ -n "$root" ]; then
	:
elif [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if systemctl is-active --quiet stiled.service; then
		echo "stile: the old stiled still runs; when it suits, one node after the other: systemctl restart stiled"
		echo "stile: the restart frees all locks if this node has no peers, and has not stored them in table or wal of its state directory"
		echo "stile: in a cluster, wait for each node before the next: timeout 60 sh -c 'until stiled --config /etc/stile/stiled.yaml --check readyz; do sleep 1; done'"
	else
		echo "stile: settings are in /etc/stile/stiled.yaml; to start: systemctl enable --now stiled"
		echo "stile: for a cluster, or a node that serves other machines, don't start it yet: see stile setup --help"
		echo "$no_node"
	fi
else
	echo "stile: settings are in /etc/stile/stiled.yaml; no systemd runs here, so make the state directory (install -d -o stile -g stile -m 700 /var/lib/stile) and start this as the user stile: stiled --config /etc/stile/stiled.yaml"
	echo "$no_node"
fi
