package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/auditlog"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// AuditLog is the response to GET /audit.
type AuditLog struct {
	Source string `json:"source"` // "stream", "file" or "off"
	auditlog.Result
	Missing []core.NodeID `json:"missing,omitempty"` // nodes whose files could not be searched

	Operations []string `json:"operations,omitempty"` // those searched for
	Warnings   []string `json:"warnings,omitempty"`   // why the result may not be what the caller wants
}

// AuditRecordsMax is the largest number of records in a response.
const AuditRecordsMax = 10_000

const (
	auditPath      = "/api/trine/v1/audit"
	auditFilesPath = auditPath + "/files" // for other nodes

	auditSearchTimeout = 5 * time.Second
)

// ServeAudit sets the store that GET /audit searches, which may be nil. Call it before Begin.
func (a *Admin) ServeAudit(s *auditlog.Store) {
	if a.audit = s; s != nil {
		a.Expose(MetricsPath, func(_ context.Context, _ url.Values, p *prom.Page) error {
			s.AddMetrics(p)
			return nil
		})
	}
}

func (a *Admin) routeAudit() {
	a.mux.HandleFunc("GET "+auditPath, a.view(a.searchAudit))
	a.mux.HandleFunc("GET "+auditPath+"/export", a.exportAudit)
	a.mux.HandleFunc("POST "+auditFilesPath+"/export", a.exportAuditFiles)
	a.mux.HandleFunc("POST "+auditFilesPath, a.servePeers(func(_ *side, r *http.Request) (any, error) {
		q, err := parseAuditQuery(r.URL.Query())
		if err != nil {
			return nil, err
		}
		log, err := a.searchAuditFiles(r.Context(), q)
		log.Operations = AuditOperations(r.URL.Query())
		return log, err
	}))
}

// searchAudit searches the streams if this node writes to them, and otherwise the files of all nodes.
func (a *Admin) searchAudit(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	if !v.Administers() {
		return nil, v.MissingTag(auth.AdministratorTag)
	}
	q, err := parseAuditQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	log := AuditLog{Source: "off", Result: auditlog.Result{Items: []audit.Record{}},
		Operations: AuditOperations(r.URL.Query()), Warnings: AuditWarnings(r.URL.Query())}
	if a.audit.HasStream() {
		ctx, cancel := context.WithTimeout(r.Context(), auditSearchTimeout)
		defer cancel()
		found, err := a.audit.SearchStreams(ctx, q)
		log.Source = "stream"
		log.Merge(found, q.Max)
		alone, _ := front.Alone(c.Cluster())
		if alone && found.Incomplete {
			log.Warnings = append(log.Warnings, auditNoQuorum)
		}
		return log, explainStreamError(err, alone)
	}
	if a.audit.HasFile() { // even if the search fails
		log.Source = "file"
	}
	ctx, cancel := context.WithTimeout(r.Context(), auditSearchTimeout+2*time.Second)
	defer cancel()
	for _, part := range monitor.FanOut(ctx, c.Cluster(), func(*core.NodeInfo) bool { return true }, func(n core.NodeInfo) (AuditLog, error) {
		if n.Self {
			return a.searchAuditFiles(ctx, q)
		}
		return askAuditFiles(ctx, c.nodes, n, r.URL.Query())
	}) {
		if part.Err != nil {
			log.Missing = append(log.Missing, part.Node)
		} else if part.V.Source == "file" {
			log.Source = "file"
			log.Merge(part.V.Result, q.Max)
		}
	}
	return log, nil
}

const (
	auditFilesAdvice = "; see trine status, or read the audit files on each node that has --audit-file"
	auditNoQuorum    = "the audit streams cannot be read, because this node has no quorum" + auditFilesAdvice
)

// explainStreamError describes a failure to read the audit streams. alone is set if this node cannot reach a majority.
func explainStreamError(err error, alone bool) error {
	const op = "read audit log"
	switch kind := core.KindOf(err); {
	case err != nil && alone:
		return core.Fail(op, core.Unavailable, auditNoQuorum)
	case kind == core.NotLeader || kind == core.NoLeader:
		return core.Fail(op, core.Unavailable, "an audit stream has no leader, so its replicas may have no quorum"+auditFilesAdvice)
	}
	return err
}

func (a *Admin) searchAuditFiles(ctx context.Context, q auditlog.Query) (AuditLog, error) {
	if !a.audit.HasFile() {
		return AuditLog{Source: "off"}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, auditSearchTimeout)
	defer cancel()
	found, err := a.audit.SearchFiles(ctx, q)
	if err != nil && ctx.Err() == nil {
		a.log.Warn("failed to search the audit log", "err", err)
	}
	return AuditLog{Source: "file", Result: found}, err
}

// askAuditFiles searches the files of another node. It uses POST, because only that may take longer than two seconds.
func askAuditFiles(ctx context.Context, nodes *auth.Nodes, n core.NodeInfo, query url.Values) (log AuditLog, err error) {
	if !n.Reachable() {
		return log, core.Fail("search audit log", core.Unavailable, "node %d is unreachable", n.Node)
	}
	response, err := nodes.Post(ctx, n, auditFilesPath+"?"+query.Encode(), nil)
	if err != nil {
		return log, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return log, core.Fail("search audit log", core.Unavailable, "node %d responded with %s", n.Node, response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&log)
	return log, err
}

func parseAuditQuery(values url.Values) (auditlog.Query, error) {
	q := auditlog.Query{User: values.Get("user"), Protocol: values.Get("protocol"), Operation: strings.Join(AuditOperations(values), ","),
		Outcome: audit.Outcome(values.Get("outcome")), Text: values.Get("text"), All: values.Get("all") == "true"}
	since, errSince := number(values, "since", 0)
	until, errUntil := number(values, "until", 0)
	limit, errLimit := number(values, "max", 100)
	switch err := cmp.Or(errSince, errUntil, errLimit); {
	case err != nil:
		return q, err
	case !slices.Contains([]string{"", "true", "false"}, values.Get("all")):
		return q, httpjson.InvalidParameter("all", values.Get("all"), "is not true or false")
	case limit < 1 || limit > AuditRecordsMax:
		return q, httpjson.InvalidParameter("max", values.Get("max"), "is not between 1 and 10000")
	case !slices.Contains([]audit.Outcome{"", audit.Success, audit.Denied, audit.Failure}, q.Outcome):
		return q, httpjson.InvalidParameter("outcome", string(q.Outcome), "is not success, denied or failure")
	case q.Protocol != "" && !slices.Contains(audit.Protocols, q.Protocol):
		return q, httpjson.InvalidParameter("protocol", q.Protocol, "is not one of "+strings.Join(audit.Protocols, ", "))
	}
	if q.Max, q.Since = int(limit), time.UnixMilli(since); until != 0 {
		q.Until = time.UnixMilli(until)
	}
	return q, nil
}
