//go:build unix

package access

import "testing"

// The test has a shell beside it, so the answers are the same inside a container.
func TestPlatformOfAMachineWithAShell(t *testing.T) {
	for _, tt := range []struct {
		invocation, notify, service string
		want                        platform
	}{
		{"", "", "", shell}, {"1", "", "", shell}, {"1", "socket", "", systemd}, {"", "", "host", kubernetes},
	} {
		t.Setenv("INVOCATION_ID", tt.invocation)
		t.Setenv("NOTIFY_SOCKET", tt.notify)
		t.Setenv("KUBERNETES_SERVICE_HOST", tt.service)
		got := findPlatform()
		if got != tt.want {
			t.Errorf("%+v: the platform is %d", tt, got)
		}
	}
}
