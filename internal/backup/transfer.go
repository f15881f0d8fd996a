package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
	"trine/internal/util/uptime"
)

// DefaultRate is the default limit of a backup or restore in MB per second. It limits the impact on clients.
const DefaultRate = 50

// FileName returns the name of a backup file that was created at the given time.
func FileName(created time.Time) string {
	return created.UTC().Format(fileTime) + FileSuffix
}

// IsFileName reports whether name is a result of FileName.
func IsFileName(name string) bool {
	_, err := time.Parse(fileTime+FileSuffix, name)
	return err == nil
}

const fileTime = "2006-01-02T15-04-05Z"

// FileSuffix is the extension of backup files.
const FileSuffix = ".trinebackup"

// Progress is the state of a download or an upload. A web page cannot observe a file that the browser saves, and
// browsers may discard a response that arrives during an upload, so the console polls for it.
type Progress struct {
	Bytes    int64     `json:"bytes" doc:"bytes that have been transferred"`
	Done     bool      `json:"done"`
	Error    string    `json:"error,omitempty"`
	Backup   *Report   `json:"backup,omitempty" doc:"the result of a download"`
	Restored *Restored `json:"restored,omitempty" doc:"the result of an upload"`
}

// transfer is one download or upload.
type transfer struct {
	id      string // chosen by the client
	started time.Time

	mu       sync.Mutex
	progress Progress
}

// transfersMax is the number of recent transfers whose progress a node keeps.
const transfersMax = 16

var transferID = regexp.MustCompile(`^[\w-]{1,64}$`)

// transfers are the most recent transfers of a node, oldest first.
type transfers struct {
	mu     sync.Mutex
	recent []*transfer
}

func (ts *transfers) start(id string) *transfer {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.recent = slices.DeleteFunc(ts.recent, func(t *transfer) bool { return t.id == id }) // the browser retries
	if len(ts.recent) == transfersMax {
		evicted := max(0, slices.IndexFunc(ts.recent, func(t *transfer) bool { return t.snapshot().Done }))
		ts.recent = slices.Delete(ts.recent, evicted, evicted+1)
	}
	t := &transfer{id: id, started: uptime.Now()}
	ts.recent = append(ts.recent, t)
	return t
}

// progress returns nil if the transfer is unknown.
func (ts *transfers) progress(id string) *Progress {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.recent {
		if t.id == id {
			return t.snapshot()
		}
	}
	return nil
}

func (t *transfer) snapshot() *Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return new(t.progress)
}

// finish records the result or the error.
func (t *transfer) finish(result Progress, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		result = Progress{Error: httpjson.Message(err)}
	}
	result.Bytes, result.Done = t.progress.Bytes, true
	t.progress = result
}

// metered returns a Read or Write function that counts the transfer's bytes and limits it to DefaultRate.
func (t *transfer) metered(move func([]byte) (int, error)) ioFunc {
	return func(b []byte) (int, error) {
		n, err := move(b)
		t.mu.Lock()
		t.progress.Bytes += int64(n)
		due := t.started.Add(time.Duration(t.progress.Bytes/DefaultRate) * time.Microsecond)
		t.mu.Unlock()
		time.Sleep(uptime.Until(due))
		return n, err
	}
}

// ioFunc adapts a function to io.Reader or io.Writer.
type ioFunc func([]byte) (int, error)

func (f ioFunc) Read(b []byte) (int, error)  { return f(b) }
func (f ioFunc) Write(b []byte) (int, error) { return f(b) }

type transferQuery struct {
	ID string `query:"id" required:"true" doc:"a name for the transfer that you choose: 1 to 64 letters, digits, - or _"`
}

func (q transferQuery) check() error {
	if !transferID.MatchString(q.ID) {
		return invalid("transfer backup", "id must have 1 to 64 letters, digits, - or _")
	}
	return nil
}

type downloadQuery struct {
	transferQuery
	backupQuery
}

// download sends a compressed backup as a file.
func (s *Server) download(w http.ResponseWriter, r *httpjson.Request, q downloadQuery) error {
	if err := q.check(); err != nil {
		return err
	}
	ctx, cancel := s.untilClosed(r.Context())
	defer cancel()
	w.Header().Set("Cache-Control", "no-store")
	t, choice := s.transfers.start(q.ID), q.choice()
	if err := s.checkBackup(ctx, &choice); err != nil {
		t.finish(Progress{}, err)
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", FileName(front.Time(s.c.Cluster()))))
	_ = http.NewResponseController(w).Flush() // shows the download at once; a failure also fails the next write
	contents, err := s.write(ctx, choice, t.metered(w.Write), true)
	if err != nil {
		s.o.Log.Warn("backup failed", "err", err)
		t.finish(Progress{}, err)
		panic(http.ErrAbortHandler) // otherwise the browser would keep the partial file as if it were complete
	}
	report := NewReport(contents)
	report.Notes = choice.Unmatched(report.Contents)
	t.finish(Progress{Backup: report}, nil)
	return nil
}

type uploadQuery struct {
	transferQuery
	restoreQuery
}

// upload is like restore, but records the progress.
func (s *Server) upload(r *httpjson.Request, q uploadQuery, body httpjson.Binary) (*operation.Op[*Restored], error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	if r.Planning.DryRun {
		return s.restore(r, q.restoreQuery, body)
	}
	op := new(operation.Op[*Restored])
	op.Add(func(ctx context.Context) error {
		t := s.transfers.start(q.ID)
		restore, err := s.restore(r, q.restoreQuery, httpjson.Binary{Reader: t.metered(body.Read)})
		if err == nil {
			err = restore.Apply(ctx)
			op.Result = restore.Result
		}
		disconnected := ctx.Err() != nil || errors.Is(err, archive.ErrCut)
		if received := t.snapshot().Bytes; err != nil && disconnected && received < r.ContentLength {
			err = invalid("restore", "the upload was interrupted after %d of %d bytes; nothing was changed", received, r.ContentLength)
		}
		t.finish(Progress{Restored: op.Result}, err)
		return err
	})
	return op, nil
}

// respond sends the result as JSON.
func respond(w http.ResponseWriter, result any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(result) // fails only if the client is gone
}

// reportProgress responds with the progress of a transfer on any node, because a load balancer may have sent the
// transfer and this request to different nodes.
func (s *Server) reportProgress(w http.ResponseWriter, r *httpjson.Request, q transferQuery) error {
	if err := q.check(); err != nil {
		return err
	}
	p := s.transfers.progress(q.ID)
	for _, n := range s.c.Cluster().Nodes() {
		if p == nil && n.Alive && !n.Self {
			p = s.progressOn(r.Context(), n, q.ID)
		}
	}
	if p == nil {
		return core.Fail("get backup progress", core.NotExist, "no reachable node has a transfer %q", q.ID)
	}
	respond(w, p)
	return nil
}

// progressOn returns nil if the node does not know the transfer or does not respond.
func (s *Server) progressOn(ctx context.Context, n core.NodeInfo, id string) *Progress {
	var p *Progress
	body, err := s.nodes.Ask(ctx, n, http.MethodGet, Path+"/progress/local?id="+id)
	if err != nil || json.Unmarshal(body, &p) != nil {
		return nil
	}
	return p
}

func (s *Server) localProgress(r *http.Request) (any, error) {
	return s.transfers.progress(r.URL.Query().Get("id")), nil
}
