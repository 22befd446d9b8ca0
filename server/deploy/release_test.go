package deploy

import (
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyReleasesBecomeLatest(t *testing.T) {
	for tag, latest := range map[string]bool{"v1.1.0": true, "v1.1.0-rc.1": false, "v2.0.0-beta": false} {
		plan, err := exec.Command("make", "-C", "../..", "-n", "image-release", "TAG="+tag).CombinedOutput()
		if err != nil || !strings.Contains(string(plan), "stile:"+tag) {
			t.Fatalf("make image-release TAG=%s: %v\n%s", tag, err, plan)
		}
		if got := strings.Contains(string(plan), "stile:latest"); got != latest {
			t.Errorf("%s becomes the image latest: %t, want %t", tag, got, latest)
		}
	}
}
