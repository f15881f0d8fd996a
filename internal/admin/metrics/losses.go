package metrics

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/util/background"
	"trine/internal/util/prom"
)

const (
	certainLoss  = `certainty="certain"`
	possibleLoss = `certainty="possible"`
)

// losses adds the losses of the whole cluster. They are stored in the metadata, so a restart does not reset them.
func (m *Metrics) losses(p *prom.Page) {
	d, _ := m.core.Cluster().Get(core.LossHistoryKey)
	history := core.DecodeLossHistory(d.Value)
	p.Family("trine_losses_total", prom.Counter, "Total number of times that a queue or partition in the cluster lost, or may have lost, acknowledged messages.")
	p.Add(certainLoss, float64(history.Total.Certain))
	p.Add(possibleLoss, float64(history.Total.Possible))
	var certainAt, possibleAt core.Stamp
	for _, i := range history.Incidents {
		if i.Cause.Certain() {
			certainAt = cmp.Or(i.At, certainAt)
		} else {
			possibleAt = cmp.Or(i.At, possibleAt)
		}
	}
	p.Family("trine_last_loss_timestamp_seconds", prom.Gauge, "Unix time of the cluster's last loss of acknowledged messages (0 if there was none).")
	p.Add(certainLoss, float64(certainAt/1000))
	p.Add(possibleLoss, float64(possibleAt/1000))
}

// addStreamLosses adds the queues and topics that had a loss. Every node reports them, because they may have no leader.
func addStreamLosses(p *prom.Page, rows []*row) {
	p.Family("trine_stream_losses_total", prom.Counter, "Total number of times that the queue, or a partition of the topic, lost or may have lost acknowledged messages.")
	for _, r := range background.All(rows) {
		if r.losses.Certain > 0 {
			p.Add(r.labels+","+certainLoss, float64(r.losses.Certain))
		}
		if r.losses.Possible > 0 {
			p.Add(r.labels+","+possibleLoss, float64(r.losses.Possible))
		}
	}
}
