package monitor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/util/english"
)

// expiryCause is the Cause of the events about unread messages that retention has deleted.
const expiryCause = "retention"

// expiries compares the groups' offsets with the starts of their partitions. Only the goroutine that samples the groups uses it.
type expiries struct {
	events    *events.Events
	positions map[groupPartition]position // at the last sample
}

type groupPartition struct {
	group  groupKey
	stream core.StreamID
}

// position is a group's offset in a partition, and the start of that partition.
type position struct{ offset, start core.Offset }

// expiry counts the messages of one topic that a group has missed.
type expiry struct {
	messages int64
	certain  bool
}

// ReportExpiriesTo sets the recipient of the events about unread messages that retention has deleted. Call it before Record.
func (s *Survey) ReportExpiriesTo(to *events.Events) { s.expiries.events = to }

// reportExpiries records an event for each group and topic whose unread messages were deleted since the last call. A group
// that does not move is reported once for each partition.
func (s *Survey) reportExpiries(ctx context.Context, groups []Group, ends *figures) {
	limited := map[core.StreamID]*core.Stream{}
	for _, st := range s.core.Streams().List("") {
		if st.Role == core.RoleOwn && (st.Keep.MsMax > 0 || st.Keep.BytesMax > 0) {
			limited[st.ID] = st
		}
	}
	positions := map[groupPartition]position{}
	for i := range groups {
		g, byTopic := &groups[i], map[string]expiry{}
		everywhere := s.knownEverywhere(g)
		for _, p := range g.Partitions {
			st, key := limited[p.Stream], groupPartition{g.key(), p.Stream}
			if st == nil || p.Offset == nil || *p.Offset < 0 {
				continue
			}
			before, known := s.expiries.positions[key]
			now := position{*p.Offset, before.start}
			var gap core.OffsetGap
			if f := ends.of[p.Stream]; f != nil {
				now.start, gap = f.Start, f.Gap
			}
			if positions[key] = now; !known {
				before = position{offset: now.offset}
			}
			if everywhere && st.Leader != s.core.Self().Node {
				continue
			}
			if missed := s.missed(ctx, st, gap, before, now); missed.messages > 0 {
				sum := byTopic[p.Topic]
				byTopic[p.Topic] = expiry{sum.messages + missed.messages, sum.certain || missed.certain}
			}
		}
		for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
			s.expiries.events.Add(byTopic[topic].event(g, topic))
		}
	}
	s.expiries.positions = positions
}

// knownEverywhere reports whether every node samples a group.
func (s *Survey) knownEverywhere(g *Group) bool {
	return slices.ContainsFunc(s.sources, func(from Source) bool {
		e, ok := from.(Everywhere)
		return ok && e.Everywhere() && from.Protocol() == g.Protocol
	})
}

// missed returns the messages of a partition that a group has missed between two samples.
func (s *Survey) missed(ctx context.Context, st *core.Stream, gap core.OffsetGap, before, now position) expiry {
	switch {
	case gap.Count(before.offset, before.start) > 0 && (now.offset == before.offset || now.start == before.start): // it has been reported
	case now.offset < now.start:
		return expiry{gap.Count(now.offset, now.start), true}
	case before.offset < now.start && now.start > before.start:
		// The group has read these messages just in time, or has skipped them. If the next message is recent, they were
		// purged instead, which clients also do after reading them.
		stored, ok := s.storedAt(ctx, message{st.ID, now.start})
		if ok && (st.Keep.BytesMax > 0 || stored < s.core.Cluster().Now().Cutoff(st.Keep.MsMax/2)) {
			return expiry{messages: gap.Count(max(before.offset, before.start), now.start)}
		}
	}
	return expiry{}
}

func (e expiry) event(g *Group, topic string) events.Event {
	verb := "may have missed"
	if e.certain {
		verb = "missed"
	}
	text := fmt.Sprintf("group %q %s %s of topic %q: retention or a purge deleted them before they were consumed",
		g.Name, verb, english.Count(int(e.messages), "message", "messages"), topic)
	return events.Event{Kind: events.EventLoss, Protocol: string(g.Protocol), Text: text, Cause: expiryCause, Certain: e.certain}
}
