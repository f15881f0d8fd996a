package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"reflect"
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
	auditFilesPath = "/api/trine/v1/audit/files" // for other nodes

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
	a.Route(
		httpjson.Read(spec("GET audit", httpjson.Administrator, "Search the audit log"), a.searchAudit),
		httpjson.Stream[httpjson.None, httpjson.Binary](httpjson.Spec{Pattern: "GET audit/export", Access: httpjson.Administrator,
			Summary: "Download all matching records of the audit log", Timeout: httpjson.NoTimeout}, a.exportAudit),
	)
	a.mux.HandleFunc("POST "+auditFilesPath+"/export", a.exportAuditFiles)
	a.mux.HandleFunc("POST "+auditFilesPath, a.servePeers(func(_ *side, r *http.Request) (any, error) {
		filter, err := forwardedFilter(r)
		if err != nil {
			return nil, err
		}
		log, err := a.searchAuditFiles(r.Context(), filter.query())
		log.Operations = filter.Operations()
		return log, err
	}))
}

// searchAudit searches the streams if this node writes to them, and otherwise the files of all nodes.
func (a *Admin) searchAudit(r *httpjson.Request, filter AuditFilter) (AuditLog, error) {
	c, q := a.side.Load(), filter.query()
	log := AuditLog{Source: "off", Result: auditlog.Result{Items: []audit.Record{}}, Operations: filter.Operations(), Warnings: filter.Warnings()}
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
		return askAuditFiles(ctx, c.nodes, n, httpjson.EncodeQuery(filter))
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

// forwardedFilter decodes the query of another node, which also has the parameters of its signature. A node of the
// previous release forwards empty parameters too.
func forwardedFilter(r *http.Request) (*AuditFilter, error) {
	query, filter := url.Values{}, new(AuditFilter)
	for _, field := range httpjson.Parameters(reflect.TypeFor[AuditFilter](), "query") {
		if name := httpjson.NameOf(field, "query"); r.URL.Query().Get(name) != "" {
			query[name] = r.URL.Query()[name]
		}
	}
	return filter, httpjson.DecodeQuery(query.Encode(), filter)
}
