package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

const (
	// overdueAfter is the age at which the status names an open transaction. It is the longest transactionTimeOut.
	overdueAfter = 24 * time.Hour
	topicsNamed  = 3
)

// unread counts the messages of a queue that its topic's groups have not consumed. Without a group, those are all.
type unread struct {
	queue          *topology.Queue
	bySome, byNone int64 // that at least one group has yet to consume, and that no group has consumed
}

// countUnread returns the unread messages of some queues. It fails if one of them is unavailable.
func (s *Service) countUnread(ctx context.Context, queues []*topology.Queue) (all []unread, _ error) {
	if len(queues) == 0 {
		return nil, nil
	}
	if err := front.AwaitDone(ctx, s.o.Offsets.Sync); err != nil {
		return nil, err
	}
	bounds, err := front.Await(ctx, func(done func([]ends, error)) {
		s.survey(queues, noTime, false, func(bounds []ends) { done(bounds, nil) })
	})
	if err != nil {
		return nil, err
	}
	groups := map[string][]string{} // by topic
	for group, topics := range s.o.Offsets.Consumed() {
		for _, topic := range topics {
			if topology.NamesGroup([]byte(group)) {
				groups[topic] = append(groups[topic], group)
			}
		}
	}
	for _, b := range bounds {
		if b.err != nil {
			return nil, &core.Error{Op: "count unread messages", Name: b.queue.Name, Kind: core.Unavailable, Detail: b.err.Error()}
		}
		var positions []core.Offset
		for _, group := range groups[b.queue.Topic] {
			offset, _ := s.o.Offsets.Committed(group, b.queue)
			positions = append(positions, min(max(offset, b.start), b.end))
		}
		if len(positions) == 0 {
			positions = append(positions, b.start)
		}
		slowest, fastest := slices.Min(positions), slices.Max(positions)
		all = append(all, unread{b.queue, b.gap.Count(slowest, b.end), b.gap.Count(fastest, b.end)})
	}
	return all, nil
}

// UnreadBeyond counts the unread messages that lowering the read queues of a topic at one broker would make unreachable.
// It also returns the number of read queues, at least the given one, with which consumers still get all of them.
func (s *Service) UnreadBeyond(ctx context.Context, p *topology.Part, readQueues int) (messages int64, needed int, _ error) {
	if needed = readQueues; readQueues < 1 || readQueues >= p.Read {
		return 0, needed, nil
	}
	removed, err := s.countUnread(ctx, p.Queues[readQueues:p.Read])
	for _, u := range removed {
		if messages += u.bySome; u.bySome > 0 {
			needed = u.queue.ID + 1
		}
	}
	return messages, needed, err
}

// Inspect implements monitor.Inspector. It reports the messages that no consumer receives without an operator's help.
func (s Survey) Inspect(ctx context.Context, cluster *monitor.Survey) (warnings []monitor.Warning, _ error) {
	var deadLetters, removed []*topology.Queue
	for _, name := range s.view.Topics() {
		t := s.view.Topic([]byte(name))
		if t == nil || t.Shared != nil {
			continue
		}
		for _, p := range t.Parts {
			if read := s.view.ReadQueues(t, p); interop.HoldsDeadLetters(name) {
				deadLetters = append(deadLetters, p.Queues...)
			} else if read < len(p.Queues) && !topology.Internal(name) {
				removed = append(removed, p.Queues[read:]...)
			}
		}
	}
	counts, err := s.countUnread(ctx, slices.Concat(deadLetters, removed))
	if err != nil {
		return nil, err
	}
	if topic, list := listTopics(counts[:len(deadLetters)], func(u unread) int64 { return u.byNone }); topic != "" {
		warnings = append(warnings, monitor.Warning{Kind: "rocketmq_dead_letters", Text: fmt.Sprintf(
			"RocketMQ dead letters are unread: %s; to read them, run: trine consume '%[2]s' --protocol rocketmq --group operators; "+
				"to delete them: trine topic purge '%[2]s' --protocol rocketmq", list, topic)})
	}
	if topic, list := listTopics(counts[len(deadLetters):], func(u unread) int64 { return u.bySome }); topic != "" {
		needed := 0
		for _, u := range counts[len(deadLetters):] {
			if u.queue.Topic == topic && u.bySome > 0 {
				needed = max(needed, u.queue.ID+1)
			}
		}
		warnings = append(warnings, monitor.Warning{Kind: "rocketmq_removed_queues", Text: fmt.Sprintf(
			"RocketMQ queues that consumers no longer read have unread messages: %s; to deliver them, run: "+
				"trine topic alter '%s' --read-queues %d", list, topic, needed)})
	}
	overdue, err := s.overdueTransactions(ctx, cluster)
	return append(warnings, overdue...), err
}

// listTopics returns the topic with the most messages, and a list of the first topics. Both are empty if all counts are 0.
func listTopics(queues []unread, count func(unread) int64) (first, list string) {
	sums := map[string]int64{}
	var topics []string
	for _, u := range queues {
		if n, topic := count(u), u.queue.Topic; n > 0 {
			if sums[topic] == 0 {
				topics = append(topics, topic)
			}
			sums[topic] += n
		}
	}
	if len(topics) == 0 {
		return "", ""
	}
	slices.SortFunc(topics, func(a, b string) int { return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b)) })
	var items []string
	for _, topic := range topics[:min(len(topics), topicsNamed)] {
		items = append(items, fmt.Sprintf("%d in topic %s", sums[topic], topic))
	}
	if more := len(topics) - len(items); more > 0 {
		items = append(items, "and some in "+english.Count(more, "more topic", "more topics"))
	}
	return topics[0], strings.Join(items, ", ")
}

// overdueTransactions returns a warning if transactions have been open for longer than overdueAfter.
func (s Survey) overdueTransactions(ctx context.Context, cluster *monitor.Survey) ([]monitor.Warning, error) {
	if s.view.Topic([]byte(topology.HalfTopic)) == nil {
		return nil, nil
	}
	open, err := cluster.OpenTransactions(ctx, interop.Name)
	open = slices.DeleteFunc(open, func(t monitor.Transaction) bool { return t.AgeMs <= overdueAfter.Milliseconds() })
	if len(open) == 0 {
		return nil, err
	}
	oldest := open[0]
	return []monitor.Warning{{Kind: "rocketmq_open_transactions", Text: fmt.Sprintf(
		"%s been open for more than a day (oldest: %q in topic %s); start a producer of group %q, or run: trine transaction abort ID",
		english.Count(len(open), "RocketMQ transaction has", "RocketMQ transactions have"), oldest.ID, oldest.Partitions[0].Topic, oldest.Group)}}, nil
}
