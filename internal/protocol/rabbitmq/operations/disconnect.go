package operations

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// DeletedWith returns the deletions of the queues that end with the connections of the clients: their exclusive queues,
// such as that of a clean MQTT session, and the auto-delete queues that have no other consumers.
func DeletedWith(ctx context.Context, s *Session, clients []*monitor.Client) (changes []operation.Change) {
	incarnations := map[core.NodeID]core.Incarnation{}
	for _, n := range s.Cluster().Nodes() {
		incarnations[n.Node] = n.Incarnation
	}
	consumers := map[resource]int{}
	for _, c := range clients {
		id, _ := strconv.ParseUint(c.ID, 10, 64) // no queue belongs to connection 0
		for _, q := range s.Front.View().Owned(c.VHost, core.Owner{Node: c.Node, Incarnation: incarnations[c.Node], Conn: id}) {
			consumers[resource{c.VHost, q.Name}] = 0 // it ends even without a consumer
		}
		for _, r := range c.Reads {
			consumers[resource{c.VHost, r.Name}]++
		}
	}
	var queues []*topology.Queue
	var streams []*core.Stream
	for key := range consumers {
		if q := s.Front.View().Queue(key.vhost, key.name); q != nil && !q.Reply && (q.Exclusive || q.AutoDelete) {
			queues, streams = append(queues, q), append(streams, q.Stream)
		}
	}
	slices.SortFunc(queues, func(a, b *topology.Queue) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	})
	counts := s.count(ctx, streams...)
	for _, q := range queues {
		info, counted := counts[q.Stream.ID]
		if q.Exclusive || len(info.Consumers) <= consumers[resource{q.VHost, q.Name}] {
			c := run(Queue{VHost: q.VHost, Name: q.Name}, "Delete")
			c.Action, c.Messages, c.Uncounted = operation.Delete, info.Messages(), !counted
			c.Text += ", which ends with the connection"
			changes = append(changes, c)
		}
	}
	return changes
}
