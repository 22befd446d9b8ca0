package disk

import (
	"context"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// node serves one file to the kernel. Package fs answers lookups and listings from its own tree of
// inodes, and updates that tree after each successful call.
type node struct {
	fs.Inode
	boot *boot
	file *file
	name string // at its creation
}

var _ interface {
	fs.NodeGetattrer
	fs.NodeSetattrer
	fs.NodeStatfser
	fs.NodeOpener
	fs.NodeReader
	fs.NodeWriter
	fs.NodeFsyncer
	fs.NodeCreater
	fs.NodeMkdirer
	fs.NodeUnlinker
	fs.NodeRmdirer
	fs.NodeRenamer
} = (*node)(nil)

// inode makes the inodes of a file and of all files below it.
func (b *boot) inode(ctx context.Context, parent *fs.Inode, f *file, name string) *fs.Inode {
	inode := parent.NewPersistentInode(ctx, &node{boot: b, file: f, name: name}, fs.StableAttr{Mode: f.mode() & syscall.S_IFMT})
	for entryName, entry := range f.entries {
		inode.AddChild(entryName, b.inode(ctx, inode, entry, entryName), false)
	}
	return inode
}

func (f *file) mode() uint32 {
	if f.isDirectory() {
		return syscall.S_IFDIR | 0o700
	}
	return syscall.S_IFREG | 0o600
}

func (f *file) describe(out *fuse.Attr) {
	out.Mode = f.mode()
	out.Size = uint64(len(f.data))
	out.Nlink = 1
}

func (n *node) change(op, name string, apply func()) syscall.Errno {
	powered := n.boot.change(Change{op, name}, apply)
	if !powered {
		return syscall.EIO
	}
	return 0
}

func (n *node) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	n.boot.mu.Lock()
	defer n.boot.mu.Unlock()
	n.file.describe(&out.Attr)
	_, parent := n.Parent()
	if parent == nil {
		out.Nlink = 0 // it was removed, and is still open
	}
	return 0
}

func (n *node) Setattr(ctx context.Context, _ fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	size, resized := in.GetSize()
	if resized {
		errno := n.change("truncate", n.name, func() { n.file.write(write{offset: int(size)}) })
		if errno != 0 {
			return errno
		}
	}
	return n.Getattr(ctx, nil, out)
}

func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	n.boot.mu.Lock()
	defer n.boot.mu.Unlock()
	free := uint64(n.boot.free() / sector)
	*out = fuse.StatfsOut{Bsize: sector, Frsize: sector, Blocks: uint64(n.boot.size / sector), Bfree: free, Bavail: free, NameLen: 255}
	return 0
}

// Open turns the kernel's page cache off, so that each write arrives at once.
func (n *node) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (n *node) Read(_ context.Context, _ fs.FileHandle, dest []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	n.boot.mu.Lock()
	defer n.boot.mu.Unlock()
	size := copy(dest, n.file.data[min(int(offset), len(n.file.data)):])
	n.boot.health.countRead(size)
	return fuse.ReadResultData(dest[:size]), 0
}

func (n *node) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	if !n.boot.hasSpace(n.file, int(offset)+len(data)) {
		return 0, syscall.ENOSPC
	}
	return uint32(len(data)), n.change("write", n.name, func() { n.file.write(write{int(offset), slices.Clone(data)}) })
}

func (n *node) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	errno := n.boot.health.awaitSync()
	if errno != 0 {
		return errno
	}
	return n.change("sync", n.name, func() { n.boot.cache.sync(n.file) })
}

func (n *node) Create(ctx context.Context, name string, _, _ uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	inode, errno := n.add(ctx, name, &file{}, out)
	return inode, nil, fuse.FOPEN_DIRECT_IO, errno
}

func (n *node) Mkdir(ctx context.Context, name string, _ uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.add(ctx, name, newDirectory(), out)
}

func (n *node) add(ctx context.Context, name string, f *file, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	f.describe(&out.Attr)
	inode := n.boot.inode(ctx, &n.Inode, f, name)
	return inode, n.change("create", name, func() { n.boot.cache.move(move{file: f, to: n.file, toName: name}) })
}

func (n *node) Unlink(_ context.Context, name string) syscall.Errno {
	return n.change("remove", name, func() {
		n.boot.cache.move(move{file: n.file.entries[name], from: n.file, fromName: name})
	})
}

func (n *node) Rmdir(ctx context.Context, name string) syscall.Errno {
	if len(n.GetChild(name).Children()) > 0 {
		return syscall.ENOTEMPTY
	}
	return n.Unlink(ctx, name)
}

func (n *node) Rename(_ context.Context, name string, parent fs.InodeEmbedder, newName string, flags uint32) syscall.Errno {
	to, sameDisk := parent.(*node)
	if !sameDisk || flags != 0 {
		return syscall.EINVAL
	}
	return n.change("rename", newName, func() {
		n.boot.cache.move(move{file: n.file.entries[name], from: n.file, fromName: name, to: to.file, toName: newName})
	})
}
