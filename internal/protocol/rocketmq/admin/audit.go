package admin

import (
	"slices"
	"strconv"
	"strings"

	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// The functions in this file describe changes before they are applied, for RocketMQ's requests and the HTTP API alike.

// audited returns a function that reports the result of the changes in records to effects, and then calls done.
func audited(effects *audit.Effects, done func(error), records ...audit.Record) func(error) {
	end := effects.Begin(records...)
	return func(err error) {
		end(err)
		done(err)
	}
}

// PermissionNames are the names of a topic's permission bits in Trine's API.
var PermissionNames = map[int]string{wire.PermRead | wire.PermWrite: "rw", wire.PermRead: "r", wire.PermWrite: "w", 0: "none"}

// topicRecord describes a change of a topic. Its attributes are a change, as in topology.AlterAttributes.
func (s *Service) topicRecord(name string, wishes []topology.Wish, attributes map[string]string) audit.Record {
	operation := "topic.alter"
	if s.view.Topic([]byte(name)) == nil {
		operation = "topic.create"
	}
	eachBroker := func(value func(topology.Wish) string) string {
		var values []string
		for _, w := range wishes {
			values = append(values, value(w))
		}
		if distinct := slices.Compact(slices.Clone(values)); len(distinct) == 1 {
			return distinct[0]
		}
		return strings.Join(values, ", ")
	}
	return remoting.Change(operation, name, "brokers", eachBroker(func(w topology.Wish) string { return w.Group }),
		"read_queues", eachBroker(func(w topology.Wish) string { return strconv.Itoa(w.Read) }),
		"write_queues", eachBroker(func(w topology.Wish) string { return strconv.Itoa(w.Write) }),
		"permission", eachBroker(func(w topology.Wish) string { return PermissionNames[w.Perm&(wire.PermRead|wire.PermWrite)] }),
		"settings", remoting.AttributeList(attributes))
}

func brokerRecord(name string, lines []string) audit.Record {
	return remoting.Change("broker.alter", name, "settings", remoting.SettingList(lines))
}
