package userfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

const (
	// maxSize is far more than a bundle of all public authorities has.
	maxSize = 4 << 20

	// readTimeout is how long a read may take, as on a network mount that hangs.
	readTimeout = 5 * time.Second
	// pipeTimeout is shorter, because a pipe without a writer costs that time at every read.
	pipeTimeout = time.Second
	pipePoll    = 10 * time.Millisecond

	// overlapAfter is how long LoadEach waits for one file before it begins with the next.
	overlapAfter = 10 * time.Millisecond
	// maxBlocked is how many reads of LoadEach may block. Each of them takes a thread.
	maxBlocked = 256

	// maxLinks is as many symbolic links in a row as Linux follows.
	maxLinks = 40
)

// File is the result of reading a file.
type File struct {
	Raw  []byte      // without a byte order mark
	Info fs.FileInfo // of the file that was read; nil with an error
	Path []string    // see pathTo; nil unless the name is that of a symbolic link
	Err  error

	Public bool // see disk.Public, which can block as a read can
}

// ReadAll reads a file that may have no end, such as /dev/urandom.
func ReadAll(r io.Reader, name string) ([]byte, error) { return readAtMost(r, name, maxSize) }

func readAtMost(r io.Reader, name string, limit int) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	switch {
	case len(raw) <= limit:
		return bytes.TrimPrefix(raw, byteOrderMark), err
	case limit < 1<<20:
		return nil, fmt.Errorf("%s has more than %d KiB: give the right file", name, limit>>10)
	}
	return nil, fmt.Errorf("%s has more than %d MiB: give the right file", name, limit>>20)
}

// Load reads a file. It returns within some seconds, also if the file blocks.
func Load(name string) File { return begin(name, maxSize).result() }

// Read is Load for callers that need only the content.
func Read(name string) ([]byte, error) {
	f := Load(name)
	return f.Raw, f.Err
}

// LoadEach reads files of at most limit bytes each. Files that block are waited for together.
func LoadEach(names []string, limit int) []File {
	reads := make([]*read, len(names))
	var slow []*read
	for i, name := range names {
		for len(slow) > 0 && len(slow)+countBlocked() >= maxBlocked {
			slow[0].result()
			slow = slow[1:]
		}
		if countBlocked() >= maxBlocked {
			reads[i] = refusedRead(fmt.Errorf("%s was not read, because the reads of %d files block: repair their file system", name, maxBlocked))
			continue
		}
		reads[i] = begin(name, limit)
		if !reads[i].endsWithin(overlapAfter) {
			slow = append(slow, reads[i])
		}
	}
	files := make([]File, len(names))
	for i, r := range reads {
		files[i] = r.result()
	}
	return files
}

// blocked has the reads that were given up and have not returned. The kernel can't be made to end
// them, so their files are not read again until they return.
var blocked = struct {
	sync.Mutex
	byName map[string]*read
}{byName: map[string]*read{}}

func countBlocked() int {
	blocked.Lock()
	defer blocked.Unlock()
	return len(blocked.byName)
}

// read is a goroutine that reads one file.
type read struct {
	name  string
	began time.Time
	done  chan struct{} // closed under the lock of blocked
	file  File          // valid after done
}

func refusedRead(err error) *read {
	r := &read{done: make(chan struct{}), file: File{Err: err}}
	close(r.done)
	return r
}

func errBlocks(name string) error {
	return fmt.Errorf("reading %s blocks for more than %v: repair its file system, or use a file with another name", name, readTimeout)
}

func begin(name string, limit int) *read {
	blocked.Lock()
	defer blocked.Unlock()
	if blocked.byName[name] != nil {
		return refusedRead(errBlocks(name))
	}
	r := &read{name: name, began: time.Now(), done: make(chan struct{})}
	go func() {
		r.file = loadFile(name, limit)
		blocked.Lock()
		defer blocked.Unlock()
		if blocked.byName[name] == r {
			delete(blocked.byName, name)
		}
		close(r.done)
	}()
	return r
}

func (r *read) endsWithin(d time.Duration) bool {
	timeout := time.NewTimer(d)
	defer timeout.Stop()
	select {
	case <-r.done:
		return true
	case <-timeout.C:
		return false
	}
}

// result waits for the file until readTimeout is over.
func (r *read) result() File {
	r.endsWithin(readTimeout - time.Since(r.began))
	blocked.Lock()
	defer blocked.Unlock()
	select {
	case <-r.done:
		return r.file
	default:
		blocked.byName[r.name] = r
		return File{Err: errBlocks(r.name)}
	}
}

// Tests replace loadFile.
var loadFile = func(name string, limit int) File {
	// Without O_NONBLOCK, opening a named pipe waits for a writer, even after the pipe was removed.
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return File{Err: access.InUserFile(err, name)}
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return File{Err: err}
	}
	var from io.Reader = f
	if !info.Mode().IsRegular() {
		from = newPipeReader(f, info)
	}
	raw, err := readAtMost(from, name, limit)
	if err != nil {
		return File{Err: err}
	}
	return File{Raw: raw, Info: info, Path: pathTo(name), Public: disk.Public(name, info)}
}

// pathTo returns the name of a symbolic link, those of the links that it leads through, and last that of the file.
// No name has a link among its directories. It returns nil if the name is not that of a link.
func pathTo(name string) (names []string) {
	for range maxLinks {
		dir, base := filepath.Split(name)
		dir, err := filepath.EvalSymlinks(cmp.Or(dir, "."))
		if err == nil {
			dir, err = filepath.Abs(dir)
		}
		if err != nil {
			break
		}
		names = append(names, filepath.Join(dir, base))
		name, err = os.Readlink(filepath.Join(dir, base))
		if err != nil {
			break
		}
		if !filepath.IsAbs(name) {
			name = dir + string(filepath.Separator) + name // Join would resolve ".." without regard to links
		}
	}
	if len(names) < 2 {
		return nil
	}
	return names
}

// pipeReader reads a pipe or a device for pipeTimeout at most. Some secret managers mount a named
// pipe, and write the secret into it for every reader.
type pipeReader struct {
	file         *os.File
	until        time.Time
	awaitsWriter bool // the end of the input only means that no writer has come yet
}

func newPipeReader(f *os.File, info fs.FileInfo) *pipeReader {
	unnamed := strings.HasPrefix(f.Name(), "/dev/fd/") || strings.HasPrefix(f.Name(), "/proc/") || f.Name() == "/dev/stdin"
	p := &pipeReader{file: f, until: time.Now().Add(pipeTimeout), awaitsWriter: info.Mode()&fs.ModeNamedPipe != 0 && !unnamed}
	_ = f.SetReadDeadline(p.until) // where a file has no deadlines, a read returns EAGAIN
	return p
}

func (p *pipeReader) Read(b []byte) (int, error) {
	for time.Now().Before(p.until) {
		n, err := p.file.Read(b)
		if n > 0 {
			p.awaitsWriter = false
		}
		noWriterYet := errors.Is(err, io.EOF) && p.awaitsWriter
		nothingYet := errors.Is(err, syscall.EAGAIN) || errors.Is(err, os.ErrDeadlineExceeded) || noWriterYet
		if !nothingYet {
			return n, err
		}
		time.Sleep(pipePoll)
	}
	return 0, fmt.Errorf("%s is a pipe or a device that did not deliver its content within %v: give a regular file", p.file.Name(), pipeTimeout)
}
