package metrics

import (
	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/util/prom"
)

// transfers adds the shovels and federation links of this node.
func (m *Metrics) transfers(p *prom.Page) {
	s := m.o.Transfers
	if s == nil {
		return
	}
	states := []transfer.State{transfer.Starting, transfer.Running, transfer.Failed, transfer.Stopped}
	p.Family("trine_transfers", prom.Gauge, "Shovels and federation links on this node, by state.")
	for _, kind := range s.Kinds() {
		counts := s.Counts(kind)
		for _, state := range states {
			p.Add(prom.Labels("kind", kind, "state", string(state)), float64(counts[state]))
		}
	}
	p.Family("trine_transfer_messages_total", prom.Counter, "Messages forwarded by shovels and federation links on this node.")
	for _, kind := range s.Kinds() {
		p.Add(prom.Labels("kind", kind), float64(s.Forwarded(kind)))
	}
	p.Family("trine_transfer_messages_pending", prom.Gauge,
		"Messages that shovels and federation links on this node have received, but not yet forwarded.")
	for _, kind := range s.Kinds() {
		var pending int64
		for _, status := range s.Local(kind) {
			pending += status.Pending
		}
		p.Add(prom.Labels("kind", kind), float64(pending))
	}
	shovels := s.Counts(shovel.Kind)
	p.Family("rabbitmq_shovel_dynamic", prom.Gauge, "Dynamic shovels on this node, by status.")
	p.Add(prom.Labels("status", "starting"), float64(shovels[transfer.Starting]))
	p.Add(prom.Labels("status", "running"), float64(shovels[transfer.Running]))
	p.Add(prom.Labels("status", "terminated"), float64(shovels[transfer.Failed]))
	p.One("rabbitmq_shovel_static", prom.Gauge, "Always 0, because static shovels are not supported.", 0)
	links := s.Counts(federation.Kind)
	p.Family("rabbitmq_federation_links", prom.Gauge, "Federation links on this node, by status.")
	for _, state := range states {
		p.Add(prom.Labels("status", federation.StatusName(state)), float64(links[state]))
	}
}
