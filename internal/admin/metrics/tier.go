package metrics

import (
	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/util/prom"
)

// addTier adds the metrics of tiered storage, if the node has a bucket or needs one. led is nil if it is unknown.
func addTier(p *prom.Page, s tier.Status, led map[core.StreamID]core.Figures) {
	sizes, used, available := monitor.TierSizes{}, s.URL != "", int64(0)
	for _, f := range led {
		if t := monitor.TierOf(&f); t != nil {
			used = true
			sizes.Add(t.TierSizes)
		}
	}
	if !used {
		return
	}
	if s.URL != "" && s.Error == "" {
		available = 1
	}
	gauge := func(name, help string, v int64) { p.One("trine_tier_"+name, prom.Gauge, help, float64(v)) }
	gauge("available", "Whether this node can use the bucket (1) or not (0).", available)
	gauge("upload_delay_seconds", "Longest time for which an upload of this node has been due.", s.UploadDelayMs/1000)
	gauge("streams_failing", "Number of partitions led by this node whose uploads are overdue, or whose requests to the bucket keep failing "+
		"(at most 100).", int64(len(s.Problems)))
	gauge("objects_damaged", "Number of missing or corrupt objects that this node has found (at most 100).", int64(len(s.Damage)))
	if led != nil {
		gauge("local_bytes", "Bytes on disk of the tiered partitions that this node leads.", sizes.LocalBytes)
		gauge("remote_bytes", "Bytes in the bucket of the partitions that this node leads.", sizes.RemoteBytes)
		gauge("remote_only_bytes", "Bytes of the partitions that this node leads that can be read only from the bucket.", sizes.RemoteOnlyBytes)
		gauge("upload_lag_bytes", "Bytes not yet uploaded to tiered storage, summed over the partitions that this node leads.", sizes.UploadLagBytes)
	}
	byOperation := func(name, help string, upload, fetch, deletion int64) {
		p.Family("trine_tier_"+name, prom.Counter, help)
		p.Add(`operation="upload"`, float64(upload))
		p.Add(`operation="fetch"`, float64(fetch))
		p.Add(`operation="delete"`, float64(deletion))
	}
	byOperation("requests_total", "Total number of requests to the bucket.", s.Uploads.Requests, s.Fetches.Requests, s.Deletions.Requests)
	byOperation("requests_failed_total", "Total number of failed requests to the bucket.", s.Uploads.Errors, s.Fetches.Errors, s.Deletions.Errors)
	p.One("trine_tier_uploaded_bytes_total", prom.Counter, "Total bytes uploaded to the bucket.", float64(s.Uploads.Amount))
	p.One("trine_tier_fetched_bytes_total", prom.Counter, "Total bytes downloaded from the bucket.", float64(s.Fetches.Amount))
	p.One("trine_tier_deleted_objects_total", prom.Counter, "Total number of objects deleted from the bucket.", float64(s.Deletions.Amount))
}
