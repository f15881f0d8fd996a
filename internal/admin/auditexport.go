package admin

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/auditlog"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// AuditFormats are the values of the parameter "format" of GET /audit/export. The first is the default.
var AuditFormats = []string{"jsonl", "csv"}

// AuditMissingHeader is the response header that lists the nodes whose records an export lacks.
const AuditMissingHeader = "X-Trine-Missing-Nodes"

type auditExportQuery struct {
	AuditFilter
	Format string `query:"format" enum:"jsonl,csv" doc:"the default is jsonl"`
}

// exportAudit sends all records that match a search, from the same source as searchAudit.
func (a *Admin) exportAudit(w http.ResponseWriter, r *httpjson.Request, q auditExportQuery) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	format := cmp.Or(q.Format, AuditFormats[0])
	records, err := a.selectAuditRecords(w, r.WithContext(ctx), &q.AuditFilter)
	if err == nil {
		name := "trine-audit-" + time.UnixMilli(int64(a.events.Audit().Now())).UTC().Format("2006-01-02-150405") + "." + format
		w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
		w.Header().Set("Cache-Control", "no-store")
		err = a.sendAuditRecords(w, records, format, false)
	}
	if err != nil {
		w.Header().Del("Content-Disposition")
	}
	return err
}

// selectAuditRecords returns the records of an export. They are valid until the request's context ends.
func (a *Admin) selectAuditRecords(w http.ResponseWriter, r *http.Request, filter *AuditFilter) (auditlog.Records, error) {
	c, q := a.side.Load(), filter.query()
	if a.audit.HasStream() {
		return func(yield func(*audit.Record, error) bool) {
			a.audit.ExportStreams(r.Context(), q)(func(record *audit.Record, err error) bool {
				if err != nil {
					alone, _ := front.Alone(c.Cluster())
					err = explainStreamError(err, alone)
				}
				return yield(record, err)
			})
		}, nil
	}
	opening, cancel := context.WithTimeout(r.Context(), auditSearchTimeout+2*time.Second)
	defer cancel()
	var parts []auditlog.Records
	var missing []string
	for _, part := range monitor.FanOut(opening, c.Cluster(), func(*core.NodeInfo) bool { return true }, func(n core.NodeInfo) (auditlog.Records, error) {
		if !n.Self {
			return openAuditFiles(r.Context(), c.nodes, n, httpjson.EncodeQuery(filter))
		} else if a.audit.HasFile() {
			return a.audit.ExportFiles(r.Context(), q), nil
		}
		return nil, nil
	}) {
		if part.V != nil {
			parts = append(parts, part.V)
		}
		if part.Err != nil { // whoever reads the file must learn that it is incomplete
			missing = append(missing, strconv.Itoa(int(part.Node)))
			parts = append(parts, listedRecords([]audit.Record{{Time: time.UnixMilli(int64(a.events.Audit().Now())).UTC(), Node: part.Node,
				Protocol: Name, Operation: "audit.export", Outcome: audit.Failure,
				Reason: fmt.Sprintf("this export lacks records of node %d: %v", part.Node, part.Err)}}))
		}
	}
	if len(parts) == 0 {
		return nil, core.Fail("export audit log", core.Conflict, "the audit log is off; start the nodes with --audit-stream or --audit-file")
	}
	if len(missing) > 0 {
		w.Header().Set(AuditMissingHeader, strings.Join(missing, ", "))
	}
	return auditlog.Merge(parts), nil
}

// sendAuditRecords writes records as the response. If that fails after the response has begun, it aborts the connection,
// so that the client cannot mistake a partial export for a complete one.
func (a *Admin) sendAuditRecords(w http.ResponseWriter, records auditlog.Records, format string, begun bool) error {
	out := bufio.NewWriterSize(w, 64<<10)
	encoder := json.NewEncoder(out)
	write := func(r *audit.Record) error { return encoder.Encode(r) }
	w.Header().Set("Content-Type", "application/x-ndjson")
	if format == "csv" {
		w.Header().Set("Content-Type", "text/csv; charset=utf-8")
		_, _ = out.WriteString(audit.CSVHeader) // it fits into the buffer
		write = func(r *audit.Record) error {
			_, err := out.Write(r.AppendCSV(out.AvailableBuffer()))
			return err
		}
	}
	for r, err := range records {
		if err != nil && !begun {
			return err
		} else if err == nil {
			begun, err = true, write(r)
		}
		if err != nil {
			a.log.Warn("export of the audit log failed", "err", err)
			panic(http.ErrAbortHandler)
		}
	}
	_ = out.Flush() // fails only if the client is gone
	return nil
}

// exportAuditFiles sends the matches in this node's files to another node. The status is 204 if this node writes none.
func (a *Admin) exportAuditFiles(w http.ResponseWriter, r *http.Request) {
	filter, err := forwardedFilter(r)
	switch c := a.side.Load(); {
	case c == nil || !c.nodes.Signed(r):
		w.WriteHeader(http.StatusUnauthorized)
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case !a.audit.HasFile():
		w.WriteHeader(http.StatusNoContent)
	default:
		_ = http.NewResponseController(w).Flush() // the first match can take long; a failure also fails the next write
		_ = a.sendAuditRecords(w, a.audit.ExportFiles(r.Context(), filter.query()), "jsonl", true)
	}
}

// openAuditFiles returns the matches in the files of another node, or nil if it has no files. With an error, it may
// return some of the matches. The connection is closed when ctx ends.
func openAuditFiles(ctx context.Context, nodes *auth.Nodes, n core.NodeInfo, query url.Values) (auditlog.Records, error) {
	if !n.Reachable() {
		return nil, fmt.Errorf("node %d is unreachable", n.Node)
	}
	response, err := nodes.Post(ctx, n, auditFilesPath+"/export?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { response.Body.Close() })
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNoContent:
		return nil, nil
	default:
		return nil, fmt.Errorf("node %d responded with %s", n.Node, response.Status)
	}
	return func(yield func(*audit.Record, error) bool) {
		for decoder := json.NewDecoder(response.Body); ; {
			r := new(audit.Record)
			if err := decoder.Decode(r); err != nil && err != io.EOF {
				yield(nil, core.Fail("export audit log", core.Unavailable, "failed to read the files of node %d: %v", n.Node, err))
				return
			} else if err != nil || !yield(r, nil) {
				return
			}
		}
	}, nil
}

func listedRecords(records []audit.Record) auditlog.Records {
	return func(yield func(*audit.Record, error) bool) {
		for i := range records {
			if !yield(&records[i], nil) {
				return
			}
		}
	}
}
