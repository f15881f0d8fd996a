package backup

import (
	"bytes"
	"errors"
	"io"

	"trine/internal/backup/archive"
)

// A request to inspect a backup has the first excerptHead bytes of the file, followed by its end. The index is at the
// end, so the console can list the contents of a large file without uploading it.
const (
	excerptHead = 1 << 10
	excerptMax  = excerptHead + 64<<20
)

var errOutsideExcerpt = errors.New("the index is not within the part of the file that was sent")

// excerpt is an io.ReaderAt for a file of which only the start and the end are available.
type excerpt struct {
	head, tail []byte
	size       int64
}

func newExcerpt(data []byte, size int64) *excerpt {
	if int64(len(data)) == size {
		return &excerpt{head: data, tail: data, size: size}
	}
	split := min(len(data), excerptHead)
	return &excerpt{head: data[:split], tail: data[split:], size: size}
}

func (e *excerpt) ReadAt(b []byte, offset int64) (int, error) {
	if tailStart := e.size - int64(len(e.tail)); offset >= tailStart {
		return bytes.NewReader(e.tail).ReadAt(b, offset-tailStart)
	}
	if offset+int64(len(b)) > int64(len(e.head)) {
		return 0, errOutsideExcerpt
	}
	return copy(b, e.head[offset:]), nil
}

// index reads the index. It does not verify the messages.
func (e *excerpt) index() (*archive.Contents, error) {
	header, err := archive.NewReader(bytes.NewReader(e.head)) // detects other formats and versions
	if err != nil {
		return nil, err
	}
	header.Close()
	return archive.ReadContents(e, e.size)
}

// Excerpt returns the parts of a backup file from which a node can list its contents and plan its restore.
func Excerpt(f io.ReaderAt, size int64) ([]byte, error) {
	tail, err := archive.IndexPosition(f, size)
	if err != nil {
		return nil, err
	}
	tail = max(tail, excerptHead)
	return io.ReadAll(io.MultiReader(io.NewSectionReader(f, 0, excerptHead), io.NewSectionReader(f, tail, size)))
}
