package operations

import (
	"context"
	"maps"
	"slices"

	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// DeletedWith returns the deletions of the queues that a client consumes and that end with its connection: its exclusive
// queues, such as that of a clean MQTT session, and the auto-delete queues that have no other consumer.
func DeletedWith(ctx context.Context, s *Session, client *monitor.Client) (changes []operation.Change) {
	consumers := map[string]int{}
	for _, r := range client.Reads {
		consumers[r.Name]++
	}
	for _, name := range slices.Sorted(maps.Keys(consumers)) {
		q := s.Front.View().Queue(client.VHost, name)
		if q == nil || q.Reply || !q.Exclusive && !q.AutoDelete {
			continue
		}
		info, counted := s.count(ctx, q.Stream)[q.Stream.ID]
		if q.Exclusive || len(info.Consumers) <= consumers[name] {
			c := run(Queue{VHost: client.VHost, Name: name}, "Delete")
			c.Action, c.Messages, c.Uncounted = operation.Delete, info.Messages(), !counted
			c.Text += ", which ends with the connection"
			changes = append(changes, c)
		}
	}
	return changes
}
