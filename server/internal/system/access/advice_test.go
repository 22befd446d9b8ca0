package access

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestAdviceNamesTheCauseAndTheCommand(t *testing.T) {
	for _, tt := range []struct {
		refusal
		cause, remedy string
	}{
		{refusal{platform: systemd, readOnly: true, obstacle: missing, at: "/srv/a b"}, "ProtectSystem", "-m 700 '/srv/a b', then run sudo systemctl edit stiled"},
		{refusal{platform: systemd, readOnly: true, at: "/homes"}, "ProtectSystem", "ReadWritePaths='/homes'"},
		{refusal{platform: systemd, readOnly: true, use: logFile, at: "/log/audit"}, "ProtectSystem", "ReadWritePaths='/log'"},
		{refusal{platform: systemd, obstacle: closedDir, at: "/home/ann"}, "ProtectHome", "/var/lib/stile"},
		{refusal{platform: systemd, obstacle: closedDir, use: userFile, at: "/root"}, "ProtectHome", "/etc/stile/secrets"},
		{refusal{platform: container, obstacle: otherOwner, at: "/data"}, "the user 7, and '/data'", "on the host: sudo chown -R 7:8 SOURCE"},
		{refusal{platform: container, readOnly: true, at: "/data"}, "can't write", "-v 'VOLUME:/data'"},
		{refusal{platform: kubernetes, obstacle: otherOwner, at: "/data"}, "another user", "fsGroup: 8"},
		{refusal{platform: kubernetes, readOnly: true, at: "/data"}, "can't write", "without readOnly"},
		{refusal{readOnly: true, at: "/data"}, "check the disk", "remount,rw"},
		{refusal{obstacle: otherOwner, at: "/ann's"}, "only this node uses", `sudo chown -R 7:8 '/ann'\''s'`},
		{refusal{obstacle: closedDir, at: "/home/ann"}, "may not enter", "sudo chgrp 8 '/home/ann' && sudo chmod g+x '/home/ann'"},
		{refusal{obstacle: otherOwner, use: userFile, at: "/key"}, "another user", "sudo chgrp 8 '/key' && sudo chmod g+r '/key'"},
		{refusal{obstacle: otherOwner, use: logFile, at: "/audit"}, "another user", "sudo chown 7:8 '/audit'"},
		{refusal{obstacle: closedDir, use: userFile, at: "/etc/stile/secrets"}, "may not enter", "change nothing, and run stiled as its user"},
		{refusal{obstacle: otherOwner, at: "/var/lib/stile"}, "another user", "change nothing, and run stiled as its user"},
		{refusal{platform: systemd, obstacle: closedDir, use: userFile, at: "/etc/ssl/private"}, "use a copy", "present group, run: sudo chgrp"},
		{refusal{platform: systemd, obstacle: otherOwner, use: userFile, at: "/key"}, "use a copy", "present group, run: sudo chgrp"},
		{refusal{platform: container, obstacle: otherOwner, use: userFile, at: "/key"}, "SOURCE", "present group, run on the host: sudo chgrp"},
		{refusal{platform: container, obstacle: otherOwner, at: "/data"}, "only this node uses", "sudo chown -R"},
		{refusal{at: "/data"}, "no owner or mode", "SELinux"},
	} {
		tt.path, tt.user, tt.group = tt.at, "7", "8"
		got := tt.advice()
		if !strings.Contains(got, tt.cause) || !strings.Contains(got, tt.remedy) || strings.ContainsAny(got, `"%`) {
			t.Errorf("%+v:\n%s\nwant %q and %q", tt.refusal, got, tt.cause, tt.remedy)
		}
	}
}

// The exit status depends on the original error.
func TestOnlyRefusalsGetAdvice(t *testing.T) {
	dir := t.TempDir()
	for cause, advised := range map[syscall.Errno]bool{syscall.EROFS: true, syscall.EACCES: true, syscall.ENOSPC: false, syscall.ENOENT: false} {
		err := &fs.PathError{Op: "open", Path: dir, Err: cause}
		got := InStateDir(err, dir)
		if !errors.Is(got, err) || (got.Error() != err.Error()) != advised {
			t.Errorf("%v becomes %v", err, got)
		}
	}
	err := InStateDir(nil, dir)
	if err != nil {
		t.Errorf("no error becomes %v", err)
	}
}
