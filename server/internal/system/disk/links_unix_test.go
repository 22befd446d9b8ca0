//go:build unix

package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const stranger = 54321

// scene has a state directory of another user, and a directory of root with the file "file".
type scene struct {
	t              *testing.T
	state, private string
}

func newScene(t *testing.T) scene {
	t.Helper()
	if !startedAsRoot {
		t.Skip("only root can give files to another user")
	}
	s := scene{t, t.TempDir(), t.TempDir()}
	s.must(os.Chmod(s.private, 0o700))
	s.must(os.Chmod(s.state, 0o700))
	s.must(os.Chown(s.state, stranger, stranger))
	s.must(os.WriteFile(s.private+"/file", []byte("precious"), 0o600))
	s.must(os.WriteFile(s.state+"/own", nil, 0o600))
	return s
}

func (s scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s scene) link(target, path string, owner int) {
	s.t.Helper()
	s.must(os.Symlink(target, path))
	s.must(os.Lchown(path, owner, owner))
}

func (s scene) wantRefusal(what string, err error) {
	s.t.Helper()
	if err == nil || !strings.Contains(err.Error(), "doesn't follow such a link") {
		s.t.Errorf("%s: %v", what, err)
	}
	entries, err := os.ReadDir(s.private)
	s.must(err)
	content, err := os.ReadFile(s.private + "/file")
	if len(entries) != 1 || string(content) != "precious" {
		s.t.Fatalf("after %s, root's directory has %v, and its file %q, %v", what, entries, content, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestRootOpensNoFileThroughALinkInAnotherUsersDirectory(t *testing.T) {
	s := newScene(t)
	s.link(s.private+"/file", s.state+"/symbolic", stranger)
	s.link(s.private+"/missing", s.state+"/dangling", stranger)
	s.link(s.private+"/file", s.state+"/renamed-link-of-root", 0)
	s.must(os.Link(s.private+"/file", s.state+"/hard"))
	for _, name := range []string{"symbolic", "dangling", "renamed-link-of-root", "hard"} {
		path := filepath.Join(s.state, name)
		s.wantRefusal("writing "+name, WriteFile(path, []byte("lost")))
		s.wantRefusal("reading "+name, errorOf(ReadFile(path)))
	}
}

func TestRootEntersNoDirectoryThroughAnotherUsersLink(t *testing.T) {
	s := newScene(t)
	s.link(s.private, s.state+"/table", stranger)
	s.link("table", s.state+"/through-link-of-root", 0)
	for _, dir := range []string{s.state + "/table", s.state + "/through-link-of-root"} {
		s.wantRefusal("WriteFile", WriteFile(dir+"/new", nil))
		s.wantRefusal("ReadFile", errorOf(ReadFile(dir+"/file")))
		s.wantRefusal("ReadDir", errorOf(ReadDir(dir)))
		s.wantRefusal("SyncDir", SyncDir(dir))
		s.wantRefusal("MakeDir", MakeDir(dir+"/new/below"))
		s.wantRefusal("MakeSubdir", MakeSubdir(dir+"/new"))
		s.wantRefusal("Rename into it", Rename(s.state+"/own", dir+"/file"))
		s.wantRefusal("Rename out of it", Rename(dir+"/file", s.state+"/own"))
		s.wantRefusal("Remove", Remove(dir+"/file"))
		s.wantRefusal("RemoveAll", RemoveAll(dir+"/file"))
	}
}

// Kubernetes makes such a directory for fsGroup.
func TestRootDistrustsItsOwnDirectoryIfAGroupCanWriteIt(t *testing.T) {
	s := newScene(t)
	s.must(os.Chown(s.state, 0, stranger))
	s.must(os.Chmod(s.state, 0o770|fs.ModeSetgid))
	s.must(Replace(s.state+"/epoch", []byte("1")))
	s.must(errorOf(ReadFile(s.state + "/epoch")))
	s.must(os.Link(s.private+"/file", s.state+"/hard"))
	s.wantRefusal("writing", WriteFile(s.state+"/hard", nil))
}

func TestRootFollowsItsOwnLinks(t *testing.T) {
	s := newScene(t)
	volume := t.TempDir()
	s.link(s.state, s.private+"/state", 0)
	s.link("../"+filepath.Base(volume), s.state+"/wal", 0)
	s.link("file", s.private+"/audit", 0)
	t.Chdir(s.private)
	for path, target := range map[string]string{"state/wal/segment": volume + "/segment", "audit": "file"} {
		s.must(WriteFile(path, []byte("new")))
		content, err := os.ReadFile(target)
		if string(content) != "new" {
			t.Errorf("%s has %q, %v", target, content, err)
		}
	}
	s.link("loop", "loop", 0)
	if WriteFile("loop", nil) == nil || WriteFile("loop/file", nil) == nil {
		t.Error("a loop of links leads somewhere")
	}
}

func TestRootWritesAFileThatABackupHasALinkTo(t *testing.T) {
	s := newScene(t)
	for _, path := range []string{s.state + "/epoch", s.private + "/epoch"} {
		s.must(WriteFile(path, nil))
		s.must(os.Link(path, filepath.Join(t.TempDir(), "backup")))
		s.must(WriteFile(path, nil))
	}
}

// In a container, the audit log may be /dev/stdout.
func TestRootWritesToAPipeByItsDescriptor(t *testing.T) {
	s := newScene(t)
	r, w, err := os.Pipe()
	s.must(err)
	defer func() { s.must(errors.Join(r.Close(), w.Close())) }()
	s.link(fmt.Sprint("/dev/fd/", w.Fd()), s.private+"/stdout", 0)
	f, err := Create(s.private+"/stdout", os.O_WRONLY|os.O_APPEND, 0o600)
	s.must(err)
	s.must(f.Close())
}

// One call of package os would be enough to follow a link.
func TestTheStateDirectoryIsUsedOnlyThroughThisPackage(t *testing.T) {
	direct := regexp.MustCompile(`\bos\.(Open\w*|Create\w*|ReadFile|WriteFile|Rename|Remove\w*|Mkdir\w*|Truncate|Ch\w+|Link)\((?:[^"])`)
	files, _ := filepath.Glob("../../storage/*/*.go") // only a malformed pattern is an error
	files = append(files, "../../peers/clusterloop/peeraddresses.go", "../../../cmd/stiled/repair.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		call := direct.FindSubmatch(source)
		if call != nil && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s calls os.%s: use package disk", file, call[1])
		}
	}
}
