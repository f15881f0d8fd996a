package admin

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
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

var permissionNames = map[int]string{wire.PermRead | wire.PermWrite: "rw", wire.PermRead: "r", wire.PermWrite: "w", 0: "none"}

// topicRecord describes a change of a topic. Its attributes are a change, as in alterAttributes.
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
		"permission", eachBroker(func(w topology.Wish) string { return permissionNames[w.Perm&(wire.PermRead|wire.PermWrite)] }),
		"settings", remoting.AttributeList(attributes))
}

// groupRecords describes the documents of consumer groups by the settings that they change.
func (s *Service) groupRecords(puts ...core.Change) (all []audit.Record) {
	for _, put := range puts {
		var g Group
		_ = json.Unmarshal(put.Value, &g) // groupAsked has encoded it
		before, after, changes := s.groups.Of(g.Name).flattened(), g.flattened(), map[string]*string{}
		for name := range before {
			if _, kept := after[name]; !kept {
				changes[name] = nil
			}
		}
		for name, value := range after {
			if old, existed := before[name]; !existed || old != value {
				changes[name] = &value
			}
		}
		if !s.groups.Configured(g.Name) {
			all = append(all, remoting.Change("group.create", g.Name, "settings", audit.Settings(changes)))
		} else if len(changes) > 0 {
			all = append(all, remoting.Change("group.alter", g.Name, "settings", audit.Settings(changes)))
		}
	}
	return all
}

// flattened returns the fields and attributes of g by name.
func (g *Group) flattened() map[string]string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(wire.Encode(g), &fields)
	all := map[string]string{}
	for name, value := range fields {
		all[name] = string(value)
	}
	delete(all, "attributes")
	for name, value := range g.Attributes {
		all[name] = value
	}
	return all
}

func brokerRecord(name string, lines []string) audit.Record {
	return remoting.Change("broker.alter", name, "settings", remoting.SettingList(lines))
}
