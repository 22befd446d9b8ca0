package job

import (
	"os/exec"
	"testing"
)

func TestTheEndOfAnInputIsSeenWithoutItsWriter(t *testing.T) {
	reader := exec.CommandContext(t.Context(), "sleep", "60")
	writer, err := reader.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	err = reader.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reader.Wait() })
	if hasInputEnded(reader.Process.Pid) {
		t.Error("the input has ended while its pipe has a writer")
	}
	err = writer.Close()
	if err != nil {
		t.Fatal(err)
	}
	if !hasInputEnded(reader.Process.Pid) {
		t.Error("the input has not ended although its pipe has no writer")
	}
}
