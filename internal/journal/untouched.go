package journal

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"

	"trine/internal/journal/vfs"
)

// UntouchedFS shows base as it is and changes nothing there: whatever is written, made or removed
// is so for its user alone, in memory. So a journal can be opened to look into it. The lock is taken
// for real.
func UntouchedFS(base vfs.FS) vfs.FS {
	return &untouchedFS{FS: base, files: map[string]*untouchedFile{}, gone: map[string]bool{}}
}

type untouchedFS struct {
	vfs.FS
	mu    sync.Mutex
	files map[string]*untouchedFile // that were written to
	gone  map[string]bool           // that are not seen any more
}

// untouchedFile is a file of which something was written: it is in memory, whole.
type untouchedFile struct {
	mu sync.Mutex
	b  []byte
}

func (u *untouchedFS) MkdirAll(string) error { return nil }

func (u *untouchedFS) SyncDir(string) error { return nil }

func (u *untouchedFS) Create(name string) (vfs.File, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f := &untouchedFile{}
	u.files[name] = f
	delete(u.gone, name)
	return &untouchedHandle{u: u, name: name, own: f}, nil
}

func (u *untouchedFS) Open(name string) (vfs.File, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if f := u.files[name]; f != nil {
		return &untouchedHandle{u: u, name: name, own: f}, nil
	}
	if u.gone[name] {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	base, err := u.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return &untouchedHandle{u: u, name: name, base: base}, nil
}

func (u *untouchedFS) Rename(from, to string) error {
	f, err := u.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	own, err := f.(*untouchedHandle).written()
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.files, from)
	delete(u.gone, to)
	u.gone[from], u.files[to] = true, own
	return nil
}

func (u *untouchedFS) Remove(name string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.files, name)
	u.gone[name] = true
	return nil
}

func (u *untouchedFS) List(dir string) ([]string, error) {
	names, err := u.FS.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	names = slices.DeleteFunc(names, func(n string) bool { return u.gone[path.Join(dir, n)] })
	for name := range u.files {
		if path.Dir(name) == path.Clean(dir) && !slices.Contains(names, path.Base(name)) {
			names = append(names, path.Base(name))
		}
	}
	slices.Sort(names)
	return names, nil
}

// untouchedHandle reads the file below until it, or another user of the name, writes.
type untouchedHandle struct {
	u    *untouchedFS
	name string
	base vfs.File // nil: it was made here
	own  *untouchedFile
}

// written gives the file in memory, to write to.
func (h *untouchedHandle) written() (*untouchedFile, error) {
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if h.own != nil {
		return h.own, nil
	}
	if f := h.u.files[h.name]; f != nil {
		h.own = f
		return f, nil
	}
	n, err := h.base.Size()
	if err != nil {
		return nil, err
	}
	f := &untouchedFile{b: make([]byte, n)}
	if err := vfs.ReadFull(h.base, f.b, 0); err != nil {
		return nil, err
	}
	h.own, h.u.files[h.name] = f, f
	return f, nil
}

// seen gives the file in memory, nil where nothing was written.
func (h *untouchedHandle) seen() *untouchedFile {
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if h.own == nil {
		h.own = h.u.files[h.name]
	}
	return h.own
}

func (h *untouchedHandle) ReadAt(b []byte, pos int64) (int, error) {
	f := h.seen()
	if f == nil {
		return h.base.ReadAt(b, pos)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if pos >= int64(len(f.b)) {
		return 0, io.EOF
	}
	n := copy(b, f.b[pos:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// ReadDirect reads from the cache, because nothing is flushed through this handle.
func (h *untouchedHandle) ReadDirect(b []byte, pos int64) error { return vfs.ReadFull(h, b, pos) }

func (h *untouchedHandle) WriteAt(b []byte, pos int64) (int, error) {
	f, err := h.written()
	if err != nil {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resize(max(int64(len(f.b)), pos+int64(len(b))))
	return copy(f.b[pos:], b), nil
}

func (f *untouchedFile) resize(size int64) {
	if size > int64(len(f.b)) {
		f.b = append(f.b, make([]byte, size-int64(len(f.b)))...)
	}
	f.b = f.b[:size]
}

func (h *untouchedHandle) Truncate(size int64) error {
	f, err := h.written()
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resize(size)
	return nil
}

func (h *untouchedHandle) Size() (int64, error) {
	f := h.seen()
	if f == nil {
		return h.base.Size()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return int64(len(f.b)), nil
}

func (h *untouchedHandle) Sync() error { return nil }

func (h *untouchedHandle) Check() error { return nil }

func (h *untouchedHandle) Close() error {
	if h.base == nil {
		return nil
	}
	return h.base.Close()
}

func (*untouchedHandle) Map(int64, int64) (vfs.Mapping, error) { return nil, errors.ErrUnsupported }
