package overlay

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"

	"trine/internal/journal/vfs"
)

// New returns a view of base that keeps all changes in memory.
func New(base vfs.FS) vfs.FS {
	return &overlayFS{FS: base, files: map[string]*memoryFile{}, removed: map[string]bool{}}
}

type overlayFS struct {
	vfs.FS
	mu      sync.Mutex
	files   map[string]*memoryFile // created or modified
	removed map[string]bool        // hidden files of the base
}

// memoryFile is the whole contents of a modified file.
type memoryFile struct {
	mu sync.Mutex
	b  []byte
}

func (u *overlayFS) MkdirAll(string) error { return nil }

func (u *overlayFS) SyncDir(string) error { return nil }

func (u *overlayFS) Create(name string) (vfs.File, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f := &memoryFile{}
	u.files[name] = f
	delete(u.removed, name)
	return &handle{u: u, name: name, own: f}, nil
}

func (u *overlayFS) Open(name string) (vfs.File, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if f := u.files[name]; f != nil {
		return &handle{u: u, name: name, own: f}, nil
	}
	if u.removed[name] {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	base, err := u.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return &handle{u: u, name: name, base: base}, nil
}

func (u *overlayFS) Rename(from, to string) error {
	f, err := u.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	own, err := f.(*handle).copyUp()
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.files, from)
	delete(u.removed, to)
	u.removed[from], u.files[to] = true, own
	return nil
}

func (u *overlayFS) Remove(name string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.files, name)
	u.removed[name] = true
	return nil
}

func (u *overlayFS) List(dir string) ([]string, error) {
	names, err := u.FS.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	names = slices.DeleteFunc(names, func(n string) bool { return u.removed[path.Join(dir, n)] })
	for name := range u.files {
		if path.Dir(name) == path.Clean(dir) && !slices.Contains(names, path.Base(name)) {
			names = append(names, path.Base(name))
		}
	}
	slices.Sort(names)
	return names, nil
}

// handle reads the base file until any handle of the same name writes.
type handle struct {
	u    *overlayFS
	name string
	base vfs.File // nil if the file was in memory when it was opened
	own  *memoryFile
}

// copyUp returns the file in memory, and copies it there first if necessary.
func (h *handle) copyUp() (*memoryFile, error) {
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
	f := &memoryFile{b: make([]byte, n)}
	if err := vfs.ReadFull(h.base, f.b, 0); err != nil {
		return nil, err
	}
	h.own, h.u.files[h.name] = f, f
	return f, nil
}

// modified returns the file in memory, or nil if it is unchanged.
func (h *handle) modified() *memoryFile {
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if h.own == nil {
		h.own = h.u.files[h.name]
	}
	return h.own
}

func (h *handle) ReadAt(b []byte, pos int64) (int, error) {
	f := h.modified()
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
func (h *handle) WriteBack(int64, int64) error { return nil }

func (h *handle) ReadDirect(b []byte, pos int64) error { return vfs.ReadFull(h, b, pos) }

func (h *handle) WriteAt(b []byte, pos int64) (int, error) {
	f, err := h.copyUp()
	if err != nil {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resize(max(int64(len(f.b)), pos+int64(len(b))))
	return copy(f.b[pos:], b), nil
}

func (f *memoryFile) resize(size int64) {
	if size > int64(len(f.b)) {
		f.b = append(f.b, make([]byte, size-int64(len(f.b)))...)
	}
	f.b = f.b[:size]
}

func (h *handle) Erase(pos, n int64) error { return vfs.WriteZeros(h, pos, n) }

func (*handle) Prefetch(int64, int64) {}

func (h *handle) Truncate(size int64) error {
	f, err := h.copyUp()
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resize(size)
	return nil
}

func (h *handle) Size() (int64, error) {
	f := h.modified()
	if f == nil {
		return h.base.Size()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return int64(len(f.b)), nil
}

func (h *handle) Sync() error { return nil }

func (h *handle) Check() error { return nil }

func (h *handle) Close() error {
	if h.base == nil {
		return nil
	}
	return h.base.Close()
}

func (*handle) Map(int64, int64) (vfs.Mapping, error) { return nil, errors.ErrUnsupported }
