package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// script runs a script of the packages as dpkg or rpm does. A service manager
// runs, and answers as the stub says.
func script(t *testing.T, name, root, systemctl string, args ...string) string {
	t.Helper()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\n"+systemctl+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(read(t, "scripts/"+name), "/run/systemd/system", bin)
	cmd := exec.Command("sh", append([]string{"-s"}, args...)...)
	cmd.Stdin = strings.NewReader(text)
	cmd.Env = append(os.Environ(), "DPKG_ROOT="+root, "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// A service that can't be stopped, for whatever reason, says so, and keeps no
// package installed.
func TestRemovalIsNotHeldUp(t *testing.T) {
	for _, arg := range []string{"remove", "0"} {
		said := script(t, "preremove.sh", "", `echo "asked: $*"; exit 1`, arg)
		if !strings.Contains(said, "asked: disable --now stiled.service\n") || !strings.Contains(said, "could not be stopped") {
			t.Errorf("%s: %q", arg, said)
		}
		script(t, "postremove.sh", "", "exit 1", arg)
	}
	for _, arg := range []string{"upgrade", "1"} {
		if said := script(t, "preremove.sh", "", `echo "asked: $*"`, arg); said != "" {
			t.Errorf("an upgrade touches the service: %s: %q", arg, said)
		}
	}
}

// tree makes files in a root of its own.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func exists(root, name string) bool {
	_, err := os.Lstat(filepath.Join(root, name))
	return err == nil
}

// A purge removes the secrets, which are settings, and keeps the epoch.
func TestPurge(t *testing.T) {
	files := map[string]string{"etc/stile/secrets/clients": "secret", "etc/stile/stiled.yaml": "mine", "var/lib/stile/epoch": "1"}
	for args, kept := range map[string]bool{"remove": true, "0": true, "1": true, "upgrade": true, "purge": false} {
		root := tree(t, files)
		script(t, "postremove.sh", root, "exit 0", args)
		if exists(root, "etc/stile/secrets/clients") != kept || exists(root, "etc/stile") != kept || !exists(root, "var/lib/stile/epoch") {
			t.Errorf("after %s: secrets %v, /etc/stile %v, epoch %v", args, exists(root, "etc/stile/secrets/clients"), exists(root, "etc/stile"), exists(root, "var/lib/stile/epoch"))
		}
	}
	// What somebody else put there stays.
	root := tree(t, map[string]string{"etc/stile/secrets/clients": "secret", "etc/stile/mine": "x"})
	script(t, "postremove.sh", root, "exit 0", "purge")
	if !exists(root, "etc/stile/mine") || exists(root, "etc/stile/secrets") {
		t.Error("a purge removes what is not the package's, or leaves the secrets")
	}
	// Nothing there any more, as dpkg may have it.
	script(t, "postremove.sh", t.TempDir(), "exit 0", "purge")
}

const packagedSettings = "usr/share/stile/stiled.yaml"

// dpkg has no file to ask about, and only a first install of the deb writes the settings.
func TestInstallKeepsTheSettings(t *testing.T) {
	var sources []string
	for _, file := range readReleaseConfig(t).Nfpms[0].Contents {
		if file.Packager != "rpm" && strings.HasPrefix(file.Type, "config") {
			t.Errorf("an upgrade of the deb can stop at a question about %s", file.Dst)
		}
		if file.Dst == "/"+packagedSettings {
			sources = append(sources, file.Src)
		}
	}
	if !slices.Equal(sources, []string{"server/deploy/systemd/stiled.yaml"}) {
		t.Errorf("/%s is made of %q", packagedSettings, sources)
	}
	const settings = "etc/stile/stiled.yaml"
	for _, tt := range []struct{ args, before, want string }{
		{"configure", "", "packaged"}, {"configure", "mine", "mine"}, {"configure 1.0.0", "mine", "mine"}, {"configure 1.0.0", "", ""}, {"1", "", ""},
	} {
		files := map[string]string{packagedSettings: "packaged", "etc/stile/secrets/x": ""}
		if tt.before != "" {
			files[settings] = tt.before
		}
		root := tree(t, files)
		said := script(t, "postinstall.sh", root, "exit 1", strings.Fields(tt.args)...)
		staysDeleted := tt.args == "configure 1.0.0" && tt.before == ""
		if strings.Contains(said, "cp /"+packagedSettings) != staysDeleted {
			t.Errorf("%+v: it says %q", tt, said)
		}
		got, _ := os.ReadFile(filepath.Join(root, settings)) // a missing file counts as empty
		if string(got) != tt.want {
			t.Errorf("%+v: the settings are %q", tt, got)
		}
	}
}

// The command takes the admin port's address and TLS from the settings of the service.
func TestWaitingForANode(t *testing.T) {
	command := "until " + strings.TrimPrefix(unit(t)["ExecStart"][0], "/usr/bin/") + " --check readyz; do sleep 1; done"
	for _, name := range []string{"scripts/postinstall.sh", "systemd/stiled.yaml", "../../docs/upgrades.md"} {
		if !strings.Contains(read(t, name), "timeout 60 sh -c '"+command+"'") {
			t.Errorf("%s does not wait with: %s", name, command)
		}
	}
}

// The group owns the directory of secrets, and the script prints the next steps.
func TestInstall(t *testing.T) {
	group := fmt.Sprintf("root:x:0:\nstile:x:%d:\n", os.Getgid())
	root := tree(t, map[string]string{"etc/group": group, "etc/stile/secrets/x": "", packagedSettings: "", "usr/lib/sysusers.d/stile.conf": read(t, "systemd/sysusers.conf")})
	if said := script(t, "postinstall.sh", root, "exit 1", "configure"); strings.Contains(said, "there is no group") || strings.Contains(said, "systemctl") {
		t.Errorf("in another root it says %q", said)
	}
	root = tree(t, map[string]string{"etc/group": "root:x:0:\n", "etc/stile/secrets/x": "", packagedSettings: ""})
	if said := script(t, "postinstall.sh", root, "exit 1", "configure"); !strings.Contains(said, "chgrp stile /etc/stile/secrets") {
		t.Errorf("without the group it says %q", said)
	}
}

// Nodes on all machines that run a job would each grant its lock.
func TestInstallSaysThatJobsNeedNoNode(t *testing.T) {
	text := read(t, "scripts/postinstall.sh")
	_, lastWords, _ := strings.Cut(text, "\nno_node=")
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"systemctl": "#!/bin/sh\nexit 3\n"})
	err := os.Chmod(filepath.Join(dir, "systemctl"), 0o700)
	if err != nil {
		t.Fatal(err)
	}
	for _, systemd := range []string{dir, filepath.Join(dir, "none")} {
		said := output(t, "env", "PATH="+dir, "root=", "/bin/sh", "-c", "no_node="+strings.ReplaceAll(lastWords, "/run/systemd/system", systemd))
		if !strings.HasSuffix(strings.TrimSpace(said), "run: stile check") || !strings.Contains(said, "only runs jobs needs no node") {
			t.Errorf("it says %q", said)
		}
	}
}
