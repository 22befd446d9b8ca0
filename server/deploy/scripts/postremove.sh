#!/bin/sh
# Runs after a removal. /var/lib/stile and its owner stay, even in a purge,
# because the epoch keeps the tokens of a later install rising. dpkg's purge
# removes the settings and the secrets.
set -e
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
if [ "$1" = purge ]; then
	rm -rf "$DPKG_ROOT/etc/stile/secrets" "$DPKG_ROOT/etc/stile/stiled.yaml"
	if [ -d "$DPKG_ROOT/etc/stile" ]; then
		rmdir --ignore-fail-on-non-empty "$DPKG_ROOT/etc/stile"
	fi
	if [ -d "$DPKG_ROOT/var/lib/stile" ]; then
		echo "stile: /var/lib/stile stays: it keeps tokens rising over a later install"
	fi
fi
