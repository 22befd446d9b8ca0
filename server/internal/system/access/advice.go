package access

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// platform is what has started the node.
type platform int

const (
	shell platform = iota
	systemd
	container
	kubernetes
)

// obstacle is what the owners and modes on the way to a file keep the node from.
type obstacle int

const (
	none       obstacle = iota // they allow the access
	missing                    // the path does not exist, and the node may not create it
	closedDir                  // the node may not enter a directory above the path
	otherOwner                 // the path, or something in it, belongs to another user
	ownMode                    // it belongs to the node's user, and its mode lacks a permission
)

// refusal is all that the advice depends on.
type refusal struct {
	use         use
	path        string // absolute
	readOnly    bool   // the file system is
	obstacle    obstacle
	at          string // the path that must change
	platform    platform
	user, group string // names, or else numbers
}

// advice returns the cause and the remedy. Logs escape double quotes and backslashes, so the commands have neither.
func (r refusal) advice() string {
	switch {
	case r.platform == systemd && isInHome(r.path) && (r.readOnly || r.obstacle == closedDir):
		return "the unit's ProtectHome keeps the node out of home directories: " + r.elsewhere()
	case r.readOnly:
		return r.readOnlyAdvice()
	case r.obstacle == none:
		return fmt.Sprintf("no owner or mode explains that for the user %s: check the targets of symbolic links, and the rules of SELinux or AppArmor", r.user)
	case r.platform == kubernetes:
		return fmt.Sprintf("%s; mount a volume there, and set fsGroup: %s in the pod's securityContext", r.cause(), r.group)
	case r.platform == container:
		return fmt.Sprintf("%s; with SOURCE for the host's path that you mount at %s, %s on the host: %s", r.cause(), quote(r.at), r.run(), r.command("SOURCE"))
	case r.platform == shell && (r.obstacle == closedDir || r.obstacle == otherOwner):
		// The command would take the files away from a service, for the sake of somebody who has only forgotten sudo.
		return fmt.Sprintf("%s; if the files are those of a service, change nothing, and run stiled as its user, as with sudo -u stile; otherwise, %s: %s",
			r.cause(), r.introduction(), r.command(quote(r.at)))
	}
	return fmt.Sprintf("%s; %s: %s", r.cause(), r.introduction(), r.command(quote(r.at)))
}

func (r refusal) readOnlyAdvice() string {
	dir := r.at
	if r.use == logFile {
		dir = filepath.Dir(dir)
	}
	switch r.platform {
	case systemd:
		// A unit does not start if one of its ReadWritePaths is missing.
		create := ""
		if r.obstacle == missing && r.use == stateDir {
			create = fmt.Sprintf("run %s, then ", r.command(quote(dir)))
		}
		return fmt.Sprintf("unless the disk has failed, the cause is the unit's ProtectSystem: %s, or else %s"+
			"run sudo systemctl edit stiled and add the two lines [Service] and ReadWritePaths=%s", r.elsewhere(), create, quote(dir))
	case container:
		return "the container can't write there: mount a volume without the option ro, as with docker run -v " + quote("VOLUME:"+dir)
	case kubernetes:
		return fmt.Sprintf("the pod can't write there: mount a volume at %s, without readOnly", quote(dir))
	default:
		return fmt.Sprintf("check the disk of %s, and make it writable with sudo mount -o remount,rw MOUNTPOINT, or else %s", quote(dir), r.elsewhere())
	}
}

func (r refusal) cause() string {
	runs := "the node runs as the user " + r.user
	switch r.obstacle {
	case missing:
		return runs + ", who may not create " + quote(r.at)
	case closedDir:
		return runs + ", who may not enter " + quote(r.at)
	case otherOwner:
		if r.use == stateDir {
			return fmt.Sprintf("%s, and %s or a file in it belongs to another user", runs, quote(r.at))
		}
		return fmt.Sprintf("%s, and %s belongs to another user", runs, quote(r.at))
	default:
		return runs + ", who owns the file, but its mode lacks a permission"
	}
}

// elsewhere is the remedy that changes no file.
func (r refusal) elsewhere() string {
	under := func(dir string) string {
		if r.platform != systemd {
			return ""
		}
		return ", such as one in " + dir
	}
	switch r.use {
	case stateDir:
		return "move to another --state-dir" + under("/var/lib/stile") + ", with any files of this one"
	case logFile:
		return "use another path" + under("/var/log/stile")
	default:
		return "use a copy that the node can read" + under("/etc/stile/secrets")
	}
}

// introduction comes before a command that the operator runs on the node's own machine.
func (r refusal) introduction() string {
	isAtPath := r.obstacle == otherOwner || r.obstacle == ownMode
	if isAtPath && r.use == stateDir { // another directory would lack the locks
		return r.run()
	}
	return r.elsewhere() + ", or else " + r.run()
}

// run is that word, with the condition under which the command harms no other program.
func (r refusal) run() string {
	switch {
	case r.obstacle == closedDir, r.obstacle == otherOwner && r.use == userFile: // the group may be ssl-cert
		return "if no other program needs its present group, run"
	case r.obstacle != missing && r.use == stateDir: // the command is recursive
		return "if --state-dir is right, and only this node uses that directory, run"
	}
	return "run"
}

func (r refusal) command(path string) string {
	owner := r.user + ":" + r.group
	switch {
	case r.obstacle == missing && r.use == stateDir:
		return fmt.Sprintf("sudo install -d -o %s -g %s -m 700 %s", r.user, r.group, path)
	case r.obstacle == missing:
		return fmt.Sprintf("sudo touch %s && sudo chown %s %[1]s", path, owner)
	case r.obstacle == closedDir:
		return fmt.Sprintf("sudo chgrp %s %s && sudo chmod g+x %[2]s", r.group, path)
	case r.obstacle == ownMode && r.use == userFile:
		return "sudo chmod u+r " + path
	case r.obstacle == ownMode:
		return "sudo chmod -R u+rwX " + path
	case r.use == userFile: // the node must not be able to change it
		return fmt.Sprintf("sudo chgrp %s %s && sudo chmod g+r %[2]s", r.group, path)
	case r.use == logFile:
		return fmt.Sprintf("sudo chown %s %s", owner, path)
	}
	return fmt.Sprintf("sudo chown -R %s %s", owner, path)
}

func isInHome(path string) bool {
	return slices.ContainsFunc([]string{"/home", "/root", "/run/user"}, func(dir string) bool { return isIn(path, dir) })
}

// isIn reports whether a path is the directory, or lies below it.
func isIn(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// quote makes one word for a shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
