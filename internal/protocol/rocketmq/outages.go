package rocketmq

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
)

// Outages implements monitor.OutageReporter. It reports when wipeWritePerm has left producers without a route.
func (s surveyed) Outages() []monitor.Outage {
	brokers := s.f.view.Groups()
	var wiped []string
	for _, g := range brokers {
		if g.Wiped {
			wiped = append(wiped, g.Name)
		}
	}
	if len(wiped) == 0 {
		return nil
	}
	text := "no RocketMQ broker is writable"
	if len(wiped) < len(brokers) {
		topics := topicsOnlyOn(s.f.view, wiped)
		if len(topics) == 0 {
			return nil
		}
		if text += fmt.Sprintf(" for topic %q", topics[0]); len(topics) > 1 {
			text += fmt.Sprintf(" and %d more", len(topics)-1)
		}
	}
	return []monitor.Outage{{Kind: "no_writable_broker",
		Text:   text + ": the write permission of " + strings.Join(wiped, ", ") + " was wiped",
		Remedy: "restore the write permission with mqadmin addWritePerm -b BROKER"}}
}

// topicsOnlyOn returns the clients' topics that have writable queues on the given brokers, and on no others.
func topicsOnlyOn(v *topology.View, brokers []string) (topics []string) {
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || topology.Internal(name) {
			continue
		}
		inside, outside := false, false
		for _, p := range t.Parts {
			if p.Write > 0 && p.Perm&wire.PermWrite != 0 {
				listed := slices.Contains(brokers, p.Group)
				inside, outside = inside || listed, outside || !listed
			}
		}
		if inside && !outside {
			topics = append(topics, name)
		}
	}
	return topics
}
