package admin

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/timeseries"
)

// SaveHistory sets the file in which the samples for charts are kept across restarts. Call it before Begin.
func (a *Admin) SaveHistory(path string) { a.historyPath = path }

// recordHistory starts to keep the samples for charts.
func (a *Admin) recordHistory(survey *monitor.Survey) {
	diskFree := func() int64 {
		if a.room != nil {
			if total, free := a.room(); total > 0 {
				return free
			}
		}
		return -1
	}
	survey.ReportExpiriesTo(a.events)
	survey.Record(timeseries.File{Path: a.historyPath, DiskFree: diskFree, Log: a.log}, a.queues)
}

// history answers GET /history, to users who may see the subject.
func (a *Admin) history(r *httpjson.Request, q monitor.ChartQuery) (*monitor.Chart, error) {
	c, v := a.viewer(r)
	if q.Range = cmp.Or(q.Range, "10m"); q.Of == "node" && q.Node == 0 {
		return nil, core.Fail("read history", core.Invalid, "the parameter node is required")
	}
	switch q.Of {
	case "object":
		o, err := c.find(r.Context(), v, monitor.Ref{Protocol: q.Protocol, VHost: q.VHost, Name: q.Name})
		if err != nil {
			return nil, err
		}
		q.VHost = o.VHost
	case "group":
		if !v.SeesGroup(q.Name) {
			return nil, &core.Error{Op: "find group", Name: q.Name, Kind: core.NotExist}
		}
	case "exchange":
		if q.VHost = cmp.Or(q.VHost, "/"); !v.Sees("amqp", q.VHost, q.Name) {
			return nil, &core.Error{Op: "find exchange", Name: q.Name, Kind: core.NotExist}
		}
	default:
		if !v.Monitors() {
			return nil, v.MissingTag(auth.MonitoringTag)
		}
	}
	return c.survey.Chart(r.Context(), q)
}
