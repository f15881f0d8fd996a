package interop

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/wire"
)

const (
	topicPrefix    = "rocket/topic/"
	brokerPrefix   = "rocket/group/"
	settingsPrefix = "rocket/settings/"
)

var standby = interop.Standby{
	Streams: interop.Treatments{
		"rocket/":                 interop.Data,
		"rocket/offsets":          interop.State,
		"rocket/" + OpTopic + "/": interop.State,
		LiteState:                 interop.State,
		"rocket/pop":              interop.Local, // it refers to streams by ID, so links copy its state as positions
	},
	Documents: interop.Treatments{
		topicPrefix:         interop.Data,
		brokerPrefix:        interop.Data,
		"rocket/numbers":    interop.Data,
		settingsPrefix:      interop.Data,
		"rocket/sub/":       interop.Data, // consumer groups
		"rocket/mode/":      interop.Data, // whether they pull or pop
		"rocket/forbidden/": interop.Data, // topics that they may not read
		"rocket/kv/":        interop.Data,
		"rocket/recorded/":  interop.Local, // groups that have consumed in this cluster
		"rocket/lock/":      interop.Local,
		"rocket/member/":    interop.Local,
	},
	Place:   placeQueue,
	Convert: convert,
	Inspect: inspect,
}

// homeOf returns the node whose own broker has this name, or 0.
func homeOf(broker string) core.NodeID {
	n, _ := strconv.ParseInt(strings.TrimPrefix(broker, "broker-"), 10, 32)
	if broker != "broker-"+strconv.FormatInt(n, 10) {
		return 0
	}
	return core.NodeID(max(n, 0))
}

// PlaceBroker adapts the document of a broker from another cluster to the nodes of this one. A broker whose own node
// is missing gets other nodes and is marked as away; PlaceBroker returns that node once it is present again.
// policy is that of the broker's queues, if known, and provides the settings for a broker that has no mode. With
// keepDefault, such a broker follows this cluster's defaults instead, like one whose node is present.
func PlaceBroker(f interop.Fields, name string, policy core.Policy, keepDefault bool, here interop.Placement) (returned core.NodeID) {
	var nodes []core.NodeID
	f.Get("nodes", &nodes)
	home := homeOf(name)
	if string(f["away"]) == "true" && slices.Contains(here, home) {
		delete(f, "nodes")
		delete(f, "away")
		nodes, returned = nil, home
	}
	switch {
	case len(nodes) > 0:
		f.Set("nodes", here.Nodes(nodes))
	case home > 0 && !slices.Contains(here, home):
		f.Set("nodes", here.Nodes([]core.NodeID{home}))
		f.Set("away", true)
	default:
		return returned
	}
	switch {
	case f.Text("mode") != "" || policy.Copies == 0:
	case !keepDefault:
		setMode(f, policy)
	case f["mode"] == nil: // a broker that has stored its settings has an empty mode
		f.Set("inherits", true)
	}
	return returned
}

// setMode stores in the document of a broker the mode that results in a policy.
func setMode(f interop.Fields, p core.Policy) {
	mode := map[string]string{"single": "single", "primary": "async", "majority": "dledger"}[p.Mode()]
	if mode == "" {
		mode = "sync"
		if p.MinInSync > 1 {
			mode = "strict"
		}
		f.Set("promote", p.Election != core.ElectNone)
	}
	f.Set("mode", mode)
	f.Set("flush", p.Flush == core.FlushEach)
	if p.Copies > 1 {
		f.Set("copies", p.Copies)
	}
}

// DerivedField marks the document of a broker that has none in the cluster that it comes from. The mark disappears
// when an operator configures the broker.
const DerivedField = "derived"

// placeQueue puts a queue on the master of its broker.
func placeQueue(d *core.Definition, t *interop.Target) ([]core.NodeID, bool) {
	parts := strings.Split(d.Name, "/")
	if len(parts) != 4 || len(d.At) == 0 {
		return nil, false
	}
	var nodes []core.NodeID
	broker, _ := t.Document(brokerPrefix + parts[2])
	if interop.ParseFields(broker.Value).Get("nodes", &nodes); len(nodes) == 0 && homeOf(parts[2]) != 0 {
		nodes = []core.NodeID{homeOf(parts[2])}
	}
	at := t.Members.Nodes(d.At)
	if len(nodes) > 0 && t.Members.Node(nodes[0]) != at[0] {
		at = []core.NodeID{t.Members.Node(nodes[0])}
	}
	return at, true
}

func convert(key string, source []byte, t *interop.Target) (value []byte, resolved bool) {
	if strings.HasPrefix(key, settingsPrefix) {
		return preserveRetention(source), true
	}
	local, _ := t.Document(key)
	if name, ok := strings.CutPrefix(key, brokerPrefix); ok {
		return convertBroker(name, source, interop.ParseFields(local.Value), t), true
	}
	if strings.HasPrefix(key, topicPrefix) && !t.Whole {
		resolved = true
		value = interop.Edit(source, func(f interop.Fields) { resolved = renumber(f, interop.ParseFields(local.Value), t) })
		return value, resolved
	}
	return source, true
}

// preserveRetention turns the retention that another cluster's node was started with into an administrator's setting.
// A node of this cluster that starts without one would otherwise reset it to the default, which deletes messages.
func preserveRetention(settings []byte) []byte {
	const retention = "fileReservedTime"
	started, set := map[string]string{}, map[string]string{}
	fields := interop.ParseFields(settings)
	fields.Get("start", &started)
	fields.Get("set", &set)
	if started[retention] == "" || set[retention] != "" {
		return settings
	}
	preserved := map[string]string{retention: started[retention]}
	maps.Copy(preserved, set)
	return interop.Edit(settings, func(f interop.Fields) { f.Set("set", preserved) })
}

// convertBroker copies a broker's mode. Once a cluster has placed a broker on its nodes, that placement stays.
func convertBroker(name string, source []byte, local interop.Fields, t *interop.Target) []byte {
	if interop.ParseFields(source)[DerivedField] != nil && slices.Contains(t.Members, homeOf(name)) {
		return nil
	}
	return interop.Edit(source, func(f interop.Fields) {
		if local["nodes"] != nil && local["away"] == nil {
			f["nodes"] = local["nodes"]
			delete(f, "away")
		} else if local != nil && local["nodes"] == nil || local == nil && displaced(f, name, t.Members) {
			delete(f, "nodes")
			delete(f, "away")
		}
		PlaceBroker(f, name, core.Policy{}, true, t.Members)
		if zones := max(f.Number("minZones"), f.Number("configuredMinZones")); zones > 0 {
			f.Set("minZones", min(zones, int64(t.Zones)))
			if delete(f, "configuredMinZones"); zones > int64(t.Zones) {
				f.Set("configuredMinZones", zones)
			}
		}
	})
}

// displaced reports whether the other cluster runs a broker without its own node, which this cluster has.
func displaced(f interop.Fields, name string, here interop.Placement) bool {
	var nodes []core.NodeID
	f.Get("nodes", &nodes)
	return slices.Contains(here, homeOf(name)) && !slices.Contains(nodes, homeOf(name))
}

// A selection shares the cluster with other topics, so its queues get new numbers. Topics that clients create count
// up from 1, and copies count down from the highest number.
const copiedNumberMin = wire.QueueNumberMax / 2

// renumber replaces the numbers of a topic's queues with their local or unused ones. It reports false if none is left.
func renumber(topic, local interop.Fields, t *interop.Target) bool {
	if len(t.Numbers) == 0 {
		for _, d := range t.Documents(topicPrefix) {
			for _, numbers := range numbersOf(interop.ParseFields(d.Value)) {
				for _, n := range numbers {
					t.Numbers[n] = true
				}
			}
		}
	}
	var parts []interop.Fields
	topic.Get("parts", &parts)
	known, next := numbersOf(local), uint32(wire.QueueNumberMax)
	for _, part := range parts {
		var numbers []uint32
		part.Get("numbers", &numbers)
		for i := copy(numbers, known[part.Text("group")]); i < len(numbers); i++ {
			for t.Numbers[next] {
				next--
			}
			numbers[i], t.Numbers[next] = next, true
		}
		part.Set("numbers", numbers)
	}
	topic.Set("parts", parts)
	return next >= copiedNumberMin
}

// numbersOf returns the numbers of a topic's queues by broker.
func numbersOf(topic interop.Fields) map[string][]uint32 {
	var parts []struct {
		Group   string
		Numbers []uint32
	}
	topic.Get("parts", &parts)
	numbers := map[string][]uint32{}
	for _, p := range parts {
		numbers[p.Group] = p.Numbers
	}
	return numbers
}
