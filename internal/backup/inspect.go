package backup

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strconv"

	"trine/internal/backup/archive"
	"trine/internal/service/httpjson"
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

// report reads the index. It does not verify the messages.
func (e *excerpt) report() (*Report, error) {
	header, err := archive.NewReader(bytes.NewReader(e.head)) // detects other formats and versions
	if err != nil {
		return nil, err
	}
	header.Close()
	contents, err := archive.ReadContents(e, e.size)
	if err != nil {
		return nil, err
	}
	return NewReport(contents), nil
}

// inspect responds with the Report of a file, or with status 416 if it needs more of the file's end.
func (s *Server) inspect(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(httpjson.LimitBody(w, r, excerptMax))
	if err != nil {
		problem(w, http.StatusBadRequest, invalid("inspect backup", "failed to read the request (limit: %d bytes): %v", excerptMax, err))
		return
	}
	size, err := strconv.ParseInt(r.URL.Query().Get("size"), 10, 64)
	if err != nil || size < int64(len(data)) {
		problem(w, http.StatusBadRequest, invalid("inspect backup", "size must be the size of the whole file in bytes"))
		return
	}
	report, err := newExcerpt(data, size).report()
	if errors.Is(err, errOutsideExcerpt) {
		problem(w, http.StatusRequestedRangeNotSatisfiable, err)
		return
	}
	respond(w, report, err)
}
