#!/bin/sh
# Prints a script that installs files of this directory on a machine. Root runs it there:
#
#   sh installer.sh nodes/HOST | ssh HOST sudo sh              all files of a new node, in /etc/stile
#   sh installer.sh nodes/HOST FILE... | ssh HOST sudo sh      only these files
#   sh installer.sh nodes/HOST FILE:NAME... | ssh HOST sudo sh only these entries of YAML files
#   sh installer.sh prometheus | ssh HOST sudo sh              Prometheus's files, in /etc/prometheus/stile
#
# An account's entry or secret that the folder lacks is removed. The script changes nothing if it would replace
# what somebody has set on the machine, or if the node refuses the result. It is safe to run twice.
set -eu

fail() {
	echo "installer.sh: $*" >&2
	echo "exit 1" # The status of a pipeline is that of its last command.
	exit 1
}

# These functions run on the machine, and `lines` runs here too.
functions=$(
	cat <<'EOF_FUNCTIONS'
refuse() {
	echo "$(uname -n): $*. Nothing was changed." >&2
	exit 1
}

# lines 1 NAME prints an entry of a YAML file, and lines 0 NAME prints the rest.
lines() {
	awk -v wanted="$1" -v name="$2" '
		/^[^ \t\r#-]/ { here = $0; sub(/:.*/, "", here); gsub(/["\047]/, "", here); inside = (here "" == name "") }
		(inside && !/^#/ && !/^\r?$/) == wanted'
}

# stage FILE takes a file's new content. Empty content removes the file.
stage() {
	mkdir -p "$(dirname "$work/new/$1")" "$(dirname "$work/old/$1")"
	cat >"$work/new/$1"
	[ ! -e "$root/$1" ] || cp -p "$root/$1" "$work/old/$1"
	grep -qxF "$1" "$work/list" || echo "$1" >>"$work/list"
}

is_packaged() {
	[ "$(grep '^[^#]' "$1" | xargs)" = 'listen: 127.0.0.1:5625 admin: 127.0.0.1:5626 state-dir: /var/lib/stile' ]
}

new_file() {
	base64 -d | stage "$1"
	[ ! -e "$root/$1" ] || cmp -s "$root/$1" "$work/new/$1" || is_packaged "$root/$1" ||
		refuse "$root/$1 exists with other content. For a new installation, first move $root away"
}

is_installed() {
	[ -e "$root/secrets/node.key" ] || [ -e "$root/job.yaml" ] || refuse "$root lacks the other files. First install the whole folder"
}

changed_file() {
	is_installed
	base64 -d | stage "$1"
}

secrets_in() { tr -d '\r' <"$1" | awk 'NF { print $1 }'; }

# A rotation begins by keeping all secrets that are in force, and ends by keeping the first. With any other change,
# the folder may have a secret that was revoked on the machine.
changed_secret() {
	changed_file "$1"
	[ -s "$root/$1" ] && [ -s "$work/new/$1" ] || return 0
	secrets_in "$work/new/$1" >"$work/secrets"
	[ "$(secrets_in "$root/$1" | head -n 1)" != "$(head -n 1 "$work/secrets")" ] || return 0
	! secrets_in "$root/$1" | grep -qvxFf "$work/secrets" ||
		refuse "$root/$1 has a secret that the folder's file lacks. Copy the file from the machine into the folder, or delete it on the machine"
}

changed_entry() {
	is_installed
	base64 -d >"$work/entry"
	[ -e "$work/new/$1" ] || stage "$1" <"$root/$1"
	lines 1 "$2" <"$root/$1" >"$work/former"
	if [ "$1" = accounts.yaml ] && [ -s "$work/entry" ] && [ -s "$work/former" ]; then
		cmp -s "$work/entry" "$work/former" || refuse "$root/$1 has other settings for $2. Choose another name, or remove that entry"
	fi
	lines 0 "$2" <"$work/new/$1" | cat - "$work/entry" >"$work/merged"
	mv "$work/merged" "$work/new/$1"
}

# put old|new replaces each file by a rename, so that a crash leaves none half written.
put() {
	while read -r file; do
		if [ -s "$work/$1/$file" ]; then
			[ -d "$(dirname "$root/$file")" ] || install -d -m 750 -g "$group" "$(dirname "$root/$file")"
			install -m 640 -g "$group" "$work/$1/$file" "$root/$file.new"
			sync "$root/$file.new"
			mv "$root/$file.new" "$root/$file"
		else
			rm -f "$root/$file"
		fi
	done <"$work/list"
}

begin() {
	[ "$(id -u)" = 0 ] || refuse "Run this as root"
	getent group "$group" >/dev/null || refuse "There is no group $group. First install the package"
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	trap '' HUP INT PIPE TERM
	: >"$work/list"
}

finish() {
	[ -d "$root" ] || install -d -m 755 "$root"
	put new
	if [ "$group" = stile ] && ! stiled --config "$root/stiled.yaml" --check; then
		put old
		refuse "The node refuses these files"
	fi
	if [ "$group" = stile ] && systemctl is-active --quiet stiled 2>/dev/null; then
		systemctl reload stiled
	fi
	echo "$(uname -n): installed in $root"
}
EOF_FUNCTIONS
)
eval "$functions"

# send FUNCTION ARGUMENTS... prints a call that gets the standard input.
send() {
	echo "$* <<EOF_FILE"
	base64
	echo EOF_FILE
}

[ ! -t 1 ] || fail "the output has secrets: pipe it to the machine, as in | ssh HOST sudo sh"
cd "$(dirname "$0")"
[ ! -e .undo ] || fail "a stile setup is running, or was killed: run that command again"
case ${1-} in
prometheus) root=/etc/prometheus/stile group=prometheus ;;
nodes/?*) root=/etc/stile group=stile ;;
*) fail "give a folder, such as nodes/10.0.0.1 or prometheus" ;;
esac
cd "./$1" || fail "there is no folder $1"
shift

action=changed_file
if [ $# = 0 ]; then
	action=new_file
	set -f
	# shellcheck disable=SC2046 # The loop refuses the parts of a name with spaces.
	set -- $(find -L . -type f ! -name '.*' ! -name '*~' | cut -c3- | sort)
fi

# The braces keep the machine from running a script that was cut off.
printf '{\nset -eu\nroot=%s group=%s\n%s\nbegin\n' "$root" "$group" "$functions"
for part; do
	file=${part%%:*}
	case $part in
	*[!A-Za-z0-9._/:-]* | /* | *../*) fail "$part must be a path in the folder, of letters, digits and . _ -" ;;
	secrets/accounts/*) [ -e "$file" ] || file=/dev/null ;;
	esac
	[ -r "$file" ] || fail "can't read $file in $PWD"
	case $action:$part in
	*:*:*) lines 1 "${part#*:}" <"$file" | send changed_entry "${part%%:*}" "${part#*:}" ;;
	changed_file:secrets/accounts/*) send changed_secret "$part" <"$file" ;;
	new_file:* | *.pem | *.key | *.yaml) send "$action" "$part" <"$file" ;;
	*) send changed_secret "$part" <"$file" ;;
	esac
done
printf 'finish\n}\n'
