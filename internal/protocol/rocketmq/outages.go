package rocketmq

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
)

// Outages implements monitor.OutageReporter.
func (s surveyed) Outages() []monitor.Outage {
	return append(s.wipedBrokers(), s.unreachableBrokers()...)
}

// unreachableBrokers reports the brokers whose routes lead to a port that this node has failed to open.
func (s surveyed) unreachableBrokers() (outages []monitor.Outage) {
	for _, g := range s.f.view.Groups() {
		err, failed := s.f.portErrors.Load(g.Name)
		if failed && g.Name != topology.SharedGroup && s.f.own.ServesOnFixedPort(g) {
			outages = append(outages, monitor.Outage{Kind: "no_writable_broker",
				Text:   fmt.Sprintf("RocketMQ broker %s is unreachable on node %d: %v", g.Name, s.f.core.Self().Node, err),
				Remedy: "free that port; the node then opens it automatically"})
		}
	}
	return outages
}

// wipedBrokers reports when wipeWritePerm has left producers without a route.
func (s surveyed) wipedBrokers() []monitor.Outage {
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
