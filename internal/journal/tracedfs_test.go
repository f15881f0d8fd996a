package journal

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// diskCall is one call of a file system or a file.
type diskCall struct {
	op, name string
	pos      int64
	size     int
}

// String returns the operation and the type of its file, such as "sync wal", "write run" or "syncdir seg".
func (c diskCall) String() string {
	name := strings.TrimSuffix(c.name, format.TempSuffix)
	return c.op + " " + cmp.Or(strings.TrimPrefix(path.Ext(name), "."), path.Base(name))
}

// modifies reports whether the call changes data. The marker of a failed flush has none.
func (c diskCall) modifies() bool {
	return !(c.op == "create" && strings.Contains(c.name, datadir.FlushFailedName)) &&
		slices.Contains([]string{"create", "write", "erase", "truncate", "sync", "syncdir", "rename", "remove"}, c.op)
}

// tracedFS records all calls and open files. Unlike with vfs.FaultFS, any call can fail, and a closed file is unusable.
type tracedFS struct {
	vfs.FS
	free     int64 // replaces the result of FreeBytes, unless it is 0
	uncached bool  // mapped files are not in the page cache

	mu       sync.Mutex
	calls    []diskCall
	open     map[io.Closer]string
	mappings int
	hook     func(diskCall) error // runs before each call; a write that it fails is torn

	interrupted atomic.Int32 // calls that are waiting for the hook
}

func newTracedFS(base vfs.FS) *tracedFS { return &tracedFS{FS: base, open: map[io.Closer]string{}} }

func (t *tracedFS) enter(c diskCall) error {
	t.mu.Lock()
	t.calls = append(t.calls, c)
	hook := t.hook
	t.mu.Unlock()
	if hook == nil {
		return nil
	}
	t.interrupted.Add(1)
	defer t.interrupted.Add(-1)
	return hook(c)
}

// during runs fn once, before the next call with the given description.
func (t *tracedFS) during(call string, fn func()) {
	t.hook = func(c diskCall) error {
		if c.String() == call {
			t.hook = nil
			fn()
		}
		return nil
	}
}

// fail makes all calls with the given descriptions fail, until heal is called.
func (t *tracedFS) fail(err error, calls ...string) {
	t.hook = func(c diskCall) error {
		if slices.Contains(calls, c.String()) {
			return err
		}
		return nil
	}
}

// failCall makes one call fail, after n others.
func (t *tracedFS) failCall(n int, err error) {
	t.hook = func(diskCall) error {
		if n--; n == -1 {
			return err
		}
		return nil
	}
}

func (t *tracedFS) heal() { t.hook = nil }

// trace returns the calls that fn makes. If descriptions are given, it omits all other calls.
func (t *tracedFS) trace(fn func(), only ...string) []diskCall {
	from := len(t.calls)
	fn()
	return slices.DeleteFunc(slices.Clone(t.calls[from:]), func(c diskCall) bool {
		return len(only) > 0 && !slices.Contains(only, c.String())
	})
}

func sizesOf(calls []diskCall) (sizes []int) {
	for _, c := range calls {
		sizes = append(sizes, c.size)
	}
	return sizes
}

func (t *tracedFS) do(op, name string, call func(string) error) error {
	if err := t.enter(diskCall{op: op, name: name}); err != nil {
		return err
	}
	return call(name)
}

func tracedResult[T any](t *tracedFS, op, name string, call func(string) (T, error)) (result T, err error) {
	if err := t.enter(diskCall{op: op, name: name}); err != nil {
		return result, err
	}
	return call(name)
}

func (t *tracedFS) MkdirAll(dir string) error { return t.do("mkdir", dir, t.FS.MkdirAll) }

func (t *tracedFS) Remove(name string) error { return t.do("remove", name, t.FS.Remove) }

func (t *tracedFS) SyncDir(dir string) error { return t.do("syncdir", dir, t.FS.SyncDir) }

func (t *tracedFS) Rename(from, to string) error {
	return t.do("rename", from, func(string) error { return t.FS.Rename(from, to) })
}

func (t *tracedFS) List(dir string) ([]string, error) { return tracedResult(t, "list", dir, t.FS.List) }

func (t *tracedFS) BootID() (string, error) {
	return tracedResult(t, "get", "boot", func(string) (string, error) { return t.FS.BootID() })
}

func (t *tracedFS) FreeBytes(dir string) (int64, error) {
	n, err := tracedResult(t, "get", "space", t.FS.FreeBytes)
	return cmp.Or(t.free, n), err
}

func (t *tracedFS) Create(name string) (vfs.File, error) { return t.file("create", name, t.FS.Create) }

func (t *tracedFS) Open(name string) (vfs.File, error) { return t.file("open", name, t.FS.Open) }

func (t *tracedFS) Lock(name string) (io.Closer, error) {
	return t.file("lock", name, func(name string) (vfs.File, error) {
		lock, err := t.FS.Lock(name)
		return lockFile{lock: lock}, err
	})
}

type lockFile struct {
	vfs.File
	lock io.Closer
}

func (l lockFile) Close() error { return l.lock.Close() }

func (t *tracedFS) file(op, name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	base, err := tracedResult(t, op, name, open)
	if err != nil {
		return nil, err
	}
	f := &tracedFile{base, t, name}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open[f] = name
	return f, nil
}

type tracedFile struct {
	base vfs.File
	fs   *tracedFS
	name string
}

func (f *tracedFile) enter(op string, pos int64, size int) error {
	c := diskCall{op, f.name, pos, size}
	err := f.fs.enter(c)
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.open[f] == "" {
		panic(fmt.Sprintf("%v: %v", c, fs.ErrClosed))
	}
	if op == "close" {
		delete(f.fs.open, f)
	}
	return err
}

func (f *tracedFile) ReadAt(b []byte, pos int64) (int, error) {
	if err := f.enter("read", pos, len(b)); err != nil {
		return 0, err
	}
	return f.base.ReadAt(b, pos)
}

func (f *tracedFile) WriteBack(pos, n int64) error { return f.enter("writeback", pos, int(n)) }

func (f *tracedFile) ReadDirect(b []byte, pos int64) error {
	if err := f.enter("verify", pos, len(b)); err != nil {
		return err
	}
	return f.base.ReadDirect(b, pos)
}

func (f *tracedFile) WriteAt(b []byte, pos int64) (int, error) {
	if err := f.enter("write", pos, len(b)); err != nil {
		n, _ := f.base.WriteAt(b[:len(b)/2], pos)
		return n, err
	}
	return f.base.WriteAt(b, pos)
}

func (f *tracedFile) Erase(pos, n int64) error {
	if err := f.enter("erase", pos, int(n)); err != nil {
		return err
	}
	return f.base.Erase(pos, n)
}

func (f *tracedFile) Prefetch(pos, n int64) { _ = f.enter("prefetch", pos, int(n)) }

func (f *tracedFile) Truncate(size int64) error {
	if err := f.enter("truncate", size, 0); err != nil {
		return err
	}
	return f.base.Truncate(size)
}

func (f *tracedFile) Sync() error {
	if err := f.enter("sync", 0, 0); err != nil {
		return err
	}
	return f.base.Sync()
}

func (f *tracedFile) Size() (int64, error) {
	if err := f.enter("size", 0, 0); err != nil {
		return 0, err
	}
	return f.base.Size()
}

func (f *tracedFile) Check() error { return cmp.Or(f.enter("check", 0, 0), f.base.Check()) }

func (f *tracedFile) Close() error { return cmp.Or(f.enter("close", 0, 0), f.base.Close()) }

// Map returns a copy of the range as it is now.
func (f *tracedFile) Map(pos, size int64) (vfs.Mapping, error) {
	if err := f.enter("map", pos, int(size)); err != nil {
		return nil, err
	}
	end, _ := f.base.Size()
	m := &copiedMapping{f.fs, pos, make([]byte, max(min(size, end-pos), 1))}
	f.base.ReadAt(m.memory, pos)
	f.fs.mappings++
	return m, nil
}

type copiedMapping struct {
	fs     *tracedFS
	pos    int64
	memory []byte
}

func (m *copiedMapping) Slice(from, to int64) []byte { return m.memory[from-m.pos : to-m.pos] }

func (m *copiedMapping) Cached(_, _ int64) bool { return !m.fs.uncached }

func (m *copiedMapping) Close() { m.fs.mappings-- }

func (m *copiedMapping) Position(b []byte) (int64, bool) {
	offset := len(m.memory) - cap(b)
	return m.pos + int64(offset), cap(b) > 0 && offset >= 0 && &b[:1][0] == &m.memory[offset]
}
