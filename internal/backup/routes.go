package backup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Routes returns the endpoints for administrators.
func (s *Server) Routes() []httpjson.Route {
	spec := func(pattern, summary string) httpjson.Spec {
		return httpjson.Spec{Pattern: pattern, Summary: summary, Access: httpjson.Administrator, Timeout: httpjson.NoTimeout}
	}
	type binary = httpjson.Binary
	return []httpjson.Route{
		httpjson.Stream[httpjson.None, binary](spec("GET backup",
			"Create a backup; the header "+RemoteBytesHeader+" estimates how much is read from tiered storage"), s.create),
		httpjson.Change(spec("POST backup", "Restore the backup in the request body"), s.restore),
		httpjson.Stream[httpjson.None, binary](spec("GET backup/download", "Create a compressed backup, and record its progress"), s.download),
		httpjson.Change(spec("POST backup/upload", "Restore the backup in the request body, and record its progress"), s.upload),
		httpjson.Stream[httpjson.None, Progress](spec("GET backup/progress", "Get the progress of a download or upload"), s.reportProgress),
		httpjson.Change(httpjson.Spec{Pattern: "PUT backup/last", Access: httpjson.Administrator,
			Summary: "Record that a complete backup of the whole cluster was stored"}, s.planCompleted),
		httpjson.Stream[binary, Report](spec("POST backup/inspect",
			"List the contents of a backup from its first 1,024 bytes followed by its end; status 416 asks for more of the end"), s.inspect),
	}
}

// selectionQuery has the parameters that select topics and queues.
type selectionQuery struct {
	Topics []string `query:"topic" doc:"a pattern of topics, optionally with the prefix kafka/ or rocketmq/ (default: the whole cluster)"`
	Queues []string `query:"queue" doc:"a pattern of queues and streams, in which * matches any characters"`
	VHost  string   `query:"vhost" doc:"the virtual host of the queues (default: all)"`
}

type backupQuery struct {
	selectionQuery
	LocalOnly bool `query:"local_only" doc:"omit the messages that are only in tiered storage"`
}

func (q *backupQuery) choice() Choice {
	return Choice{Topics: q.Topics, Queues: q.Queues, Host: q.VHost, LocalOnly: q.LocalOnly}
}

type restoreQuery struct {
	selectionQuery
	As    string `query:"as" doc:"a new name for the one selected topic or queue"`
	Force bool   `query:"force" doc:"overwrite existing topics and queues"`
	Whole bool   `query:"whole_vhost" doc:"with vhost and queue=*: restore a deleted virtual host with its definitions and permissions"`
	Size  int64  `query:"size" minimum:"1" doc:"the size of the file, if the body of a dry run has only its ends, as for /backup/inspect"`
}

// checkBackup returns the reason why a choice cannot be backed up now.
func (s *Server) checkBackup(ctx context.Context, choice *Choice) error {
	if err := choice.Check(); err != nil {
		return err
	}
	if err := s.sync(ctx); err != nil {
		return err
	}
	if !choice.All() && !slices.ContainsFunc(s.c.Streams().List(""), func(st *core.Stream) bool {
		return choice.takesStream(st.Name) && !positions(st.Name)
	}) {
		return core.Fail("back up", core.NotExist, "the cluster has no %s", strings.Join(choice.words(), " or "))
	}
	return s.checkNodes(ctx)
}

func (s *Server) create(w http.ResponseWriter, r *httpjson.Request, q backupQuery) error {
	ctx, cancel := s.untilClosed(r.Context())
	defer cancel()
	choice := q.choice()
	if err := s.checkBackup(ctx, &choice); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	s.announceRemoteSize(ctx, w, &choice)
	if err := s.Write(ctx, choice, w); err != nil {
		s.o.Log.Warn("backup failed", "err", err)
	}
	return nil
}

// restore plans a restore. The index that a plan needs is at the end of the file, so only a dry run reads it beforehand.
// Otherwise, Restore checks the confirmation when it has received the file, and before it changes anything.
func (s *Server) restore(r *httpjson.Request, q restoreQuery, body httpjson.Binary) (*operation.Op[*Restored], error) {
	wish := Wish{Choice: Choice{Topics: q.Topics, Queues: q.Queues, Host: q.VHost, WholeHost: q.Whole},
		As: q.As, Force: q.Force, Confirm: r.Planning.Confirm}
	if r.Planning.DryRun {
		index, err := readIndex(body, q.Size)
		if err != nil {
			return nil, err
		}
		return s.planRestore(r.Context(), &wish, index)
	}
	if q.Size != 0 {
		return nil, invalid("restore", "the parameter size is only for a dry run; a restore requires the whole file")
	}
	op := new(operation.Op[*Restored])
	op.Add(func(ctx context.Context) (err error) {
		ctx, cancel := s.untilClosed(ctx)
		defer cancel()
		if op.Result, err = s.Restore(ctx, wish, bufio.NewReaderSize(body, 64<<10)); err != nil {
			s.o.Log.Warn("restore failed", "err", err)
		}
		return err
	})
	return op, nil
}

// readIndex returns the index of a whole backup or, if size is not 0, of an excerpt of a file with that size.
func readIndex(body io.Reader, size int64) (*archive.Contents, error) {
	if size == 0 {
		return archive.Verify(bufio.NewReaderSize(body, 64<<10), nil)
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, io.NopCloser(body), excerptMax))
	switch {
	case err != nil:
		return nil, invalid("inspect backup", "failed to read the request (limit: %d bytes): %v", excerptMax, err)
	case size < int64(len(data)):
		return nil, invalid("inspect backup", "size must be the size of the whole file in bytes")
	}
	return newExcerpt(data, size).index()
}

type inspectQuery struct {
	Size int64 `query:"size" required:"true" minimum:"1" doc:"the size of the whole file in bytes"`
}

func (s *Server) inspect(w http.ResponseWriter, r *httpjson.Request, q inspectQuery) error {
	index, err := readIndex(httpjson.LimitBody(w, r.Request, excerptMax), q.Size)
	switch {
	case errors.Is(err, errOutsideExcerpt):
		problem(w, http.StatusRequestedRangeNotSatisfiable, err)
	case err != nil:
		return err
	default:
		respond(w, NewReport(index))
	}
	return nil
}
