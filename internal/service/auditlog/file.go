package auditlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
)

// generations is the number of files of one class, including the one that is being written.
const generations = 5

// MinFileBytes is the smallest Options.FileBytes. With it, more than a hundred typical records fit into each file.
const MinFileBytes = 4 << 20

// fileSink writes JSON lines to a file, which it renames to PATH.1 when it is full.
type fileSink struct {
	path     string
	maxBytes int64 // of one file

	file *os.File // nil after an error
	size int64
}

func newFileSink(o Options, c class) *fileSink {
	f := &fileSink{path: o.File, maxBytes: c.share(o.FileBytes) / generations}
	if c != changes {
		f.path += "." + c.String()
	}
	return f
}

func (f *fileSink) name(generation int) string {
	if generation == 0 {
		return f.path
	}
	return f.path + "." + strconv.Itoa(generation)
}

func (f *fileSink) open() (err error) {
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	if info, err := os.Lstat(f.path); err == nil && !info.Mode().IsRegular() { // rotation would rename it
		return fmt.Errorf("%s is not a regular file", f.path)
	}
	if f.file, err = os.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
		return err
	}
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	if err := f.file.Chmod(0o600); err != nil {
		return err
	}
	if f.size = info.Size(); f.size == 0 {
		return nil
	}
	var last [1]byte
	if _, err := f.file.ReadAt(last[:], f.size-1); err != nil || last[0] == '\n' {
		return err
	}
	return f.append([]byte{'\n'}) // a crash or a full disk has left a partial line
}

func (f *fileSink) close() {
	if f.file != nil {
		_ = f.file.Close() // all successful writes have been flushed
		f.file = nil
	}
}

func (f *fileSink) append(b []byte) error {
	n, err := f.file.Write(b)
	f.size += int64(n)
	return err
}

func (f *fileSink) write(_ context.Context, entries []entry) (err error) {
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	if !f.isCurrent() {
		f.close()
		if err := f.open(); err != nil {
			return err
		}
	}
	for _, e := range entries {
		if f.size > 0 && f.size+int64(len(e.json)) >= f.maxBytes {
			if err := f.rotate(); err != nil {
				return err
			}
		}
		if err := f.append(append(e.json, '\n')); err != nil {
			return err
		}
	}
	return f.file.Sync()
}

// isCurrent reports whether the file is open, and no other program has removed, renamed or truncated it.
func (f *fileSink) isCurrent() bool {
	if f.file == nil {
		return false
	}
	opened, err := f.file.Stat()
	named, errNamed := os.Stat(f.path)
	return err == nil && errNamed == nil && os.SameFile(opened, named) && opened.Size() == f.size
}

func (f *fileSink) rotate() error {
	if err := f.file.Sync(); err != nil {
		return err
	}
	f.close()
	// Only the files below the first gap move, so repeating a failed rotation deletes nothing more.
	gap := 1
	for ; gap < generations-1; gap++ {
		if _, err := os.Lstat(f.name(gap)); err != nil {
			break
		}
	}
	for ; gap > 0; gap-- {
		if err := os.Rename(f.name(gap-1), f.name(gap)); err != nil {
			return err
		}
	}
	return f.open()
}

// scan can run concurrently with write. After a rotation it sees a file twice, but misses none.
func (f *fileSink) scan(ctx context.Context, s *search) error {
	for generation := 0; generation < generations && !s.done; generation++ {
		if err := scanFile(ctx, f.name(generation), s); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// scanBlock is how much of a file is read at once. It exceeds the size of the largest record.
const scanBlock = 256 << 10

// scanFile passes the lines of a file to a search, from the last to the first.
func scanFile(ctx context.Context, path string, s *search) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	buffer := make([]byte, min(info.Size(), scanBlock))
	for end := info.Size(); end > 0 && !s.done; {
		if err := ctx.Err(); err != nil {
			return err
		}
		start := max(end-scanBlock, 0)
		block := buffer[:end-start]
		if _, err := file.ReadAt(block, start); err != nil {
			return err
		}
		end = start
		if i := bytes.IndexByte(block, '\n'); start > 0 && i >= 0 { // the first line begins in the next block to be read
			block, end = block[i+1:], start+int64(i)
		}
		for len(block) > 0 && !s.done {
			i := bytes.LastIndexByte(block, '\n')
			if r := s.consider(block[i+1:]); r != nil && r.Time.Before(s.Since.Add(-2*window)) {
				s.done = true // a file is in the order of time, except for combined records
			}
			s.done = s.full()
			block = block[:max(i, 0)]
		}
	}
	return nil
}
