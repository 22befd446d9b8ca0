#!/bin/sh
# Runs before a removal, for which dpkg passes "remove" and rpm 0. An upgrade
# leaves the service alone. A failure of systemd doesn't prevent the removal.
set -e
case "$1" in
remove | 0)
	if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
		systemctl disable --now stiled.service ||
			echo "stile: stiled could not be stopped or disabled: see systemctl status stiled" >&2
	fi
	;;
esac
