package kept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sort"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// streamBytes is the size of a stream ID in a table.
const streamBytes = 8

// Store opens the tables of a data directory. It is safe for concurrent use.
type Store struct {
	dir   *datadir.Dir
	files *filecache.Cache
}

// NewStore returns the store for dir.
func NewStore(dir *datadir.Dir, files *filecache.Cache) *Store { return &Store{dir: dir, files: files} }

// Table is the open table of a kept file. The errors of its reads have the type *format.CorruptionError.
type Table struct {
	Handle *filecache.Handle
	File   vfs.File

	files *filecache.Cache
	*directory
}

// directory is the part of a table that stays in memory while the file is cached.
type directory struct {
	footer
	streams []byte // the stream ID of each section, in ascending order
}

// Open returns the table of the kept file of a generation. The caller must close it, unless there is an error.
func (s *Store) Open(gen uint64) (*Table, error) {
	h, f, err := s.files.Acquire(format.InKept, gen)
	t := &Table{Handle: h, File: f, files: s.files}
	if err == nil {
		err = t.loadDirectory(s.dir.ID)
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Close releases the file.
func (t *Table) Close() { t.files.Release(t.Handle) }

func (t *Table) loadDirectory(disk core.DiskID) (err error) {
	cached := t.Handle.Attachment(func() any { return new(atomic.Pointer[directory]) }).(*atomic.Pointer[directory])
	t.directory = cached.Load()
	if t.directory != nil {
		return nil
	}
	t.directory = &directory{}
	t.footer, err = readFooter(t.File, disk, t.Handle.ID.Number)
	if err != nil {
		return format.Corrupt(t.Handle.Name, 0, err)
	}
	err = t.read(0, int64(t.sections)*streamBytes, func(b []byte) bool {
		t.streams = b
		return checksum(b) == t.streamsChecksum
	})
	if err == nil {
		cached.Store(t.directory)
	}
	return err
}

// read passes a range of the first copy of the table to accept. If that fails, it tries the second copy.
func (t *Table) read(pos, n int64, accept func([]byte) bool) error {
	var failure *format.CorruptionError
	for _, at := range [...]int64{t.tablePos + pos, t.tablePos + t.tableBytes + pos} {
		b := make([]byte, n)
		err := vfs.ReadFull(t.File, b, at)
		if err == nil && accept(b) {
			return nil
		}
		if err == nil {
			err = errors.New("table checksum mismatch")
		}
		if failure == nil || failure.Permanent() {
			failure = format.Corrupt(t.Handle.Name, at, err)
		}
	}
	return failure
}

// Gen returns the generation of the file.
func (t *Table) Gen() uint64 { return t.gen }

// LogBytes returns the size of the writes of the log.
func (t *Table) LogBytes() int64 { return t.tablePos - wal.DataStart }

// TableBytes returns the size of both copies of the table.
func (t *Table) TableBytes() int64 { return 2 * t.tableBytes }

// Sections returns all sections.
func (t *Table) Sections() ([]Section, error) { return t.readSections(0, t.sections) }

func (t *Table) readSections(from, to int) (sections []Section, err error) {
	err = t.read(int64(t.sections*streamBytes+from*sectionBytes), int64(to-from)*sectionBytes, func(b []byte) (ok bool) {
		sections, ok = decodeSections(b)
		return ok
	})
	return sections, err
}

// Find returns the section of the span that begins at an index, or nil if the file has none.
func (t *Table) Find(id core.StreamID, span core.Index) (*Section, error) {
	search := func(id core.StreamID) int {
		return sort.Search(t.sections, func(i int) bool { return binary.BigEndian.Uint64(t.streams[i*streamBytes:]) >= uint64(id) })
	}
	from, to := search(id), search(id+1)
	if from == to {
		return nil, nil
	}
	sections, err := t.readSections(from, to)
	for i := range sections {
		if sections[i].Span == span {
			return &sections[i], nil
		}
	}
	return nil, err
}

// Extents returns the extents of a section, in the order of the file.
func (t *Table) Extents(s *Section) (extents []format.Part, err error) {
	err = t.read(int64(s.listPos), int64(s.listBytes), func(b []byte) bool {
		if checksum(b) != s.listChecksum {
			return false
		}
		var invalid error
		extents, invalid = decodeExtents(b, s.Count, t.gen)
		return invalid == nil
	})
	return extents, err
}

// ErasedFlag is the value in the result of Erased for a section that was erased.
const ErasedFlag = 0xE7

// Erased returns a byte for each section. The flags need no checksum: they only prevent repeated work.
func (t *Table) Erased() ([]byte, error) {
	flags, pos := make([]byte, t.sections), t.tablePos+t.TableBytes()
	if err := vfs.ReadFull(t.File, flags, pos); err != nil {
		return nil, format.Corrupt(t.Handle.Name, pos, err)
	}
	return flags, nil
}

// SetErased flushes the erased ranges, and then stores a changed result of Erased.
func (t *Table) SetErased(flags []byte) error {
	if err := t.File.Sync(); err != nil {
		return err
	}
	if _, err := t.File.WriteAt(flags, t.tablePos+t.TableBytes()); err != nil {
		return fmt.Errorf("write the table of %q: %w", t.Handle.Name, err)
	}
	return nil
}
