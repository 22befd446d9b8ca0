//go:build unix

package userfile

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestNamedPipes(t *testing.T) {
	for _, writer := range []string{"absent", "silent", "serving"} {
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			name := filepath.Join(t.TempDir(), "pipe")
			err := syscall.Mkfifo(name, 0o600)
			if err != nil {
				t.Fatal(err)
			}
			switch writer {
			case "silent":
				w, err := os.OpenFile(name, os.O_RDWR, 0)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = w.Close() }()
			case "serving":
				go func() { _ = os.WriteFile(name, []byte("sesame"), 0o600) }()
			}
			f := Load(name)
			for try := 0; writer == "serving" && f.Err != nil && try < 20; try++ {
				f = Load(name) // on a loaded machine the writer can be late
			}
			switch {
			case writer == "serving" && string(f.Raw) != "sesame":
				t.Errorf("%+v", f)
			case writer != "serving" && (f.Err == nil || !strings.Contains(f.Err.Error(), name)):
				t.Errorf("%+v", f)
			}
		})
	}
}
