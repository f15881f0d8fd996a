package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/impact"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// Broker describes a broker name, which is a master and its slaves.
type Broker struct {
	Name     string            `json:"name"`
	Mode     topology.Mode     `json:"mode"`
	Replicas int               `json:"replicas"`
	Flush    bool              `json:"flush" doc:"whether messages are on disk before they are acknowledged"`
	Promote  bool              `json:"promote" doc:"whether a synchronous slave takes over from a failed master"`
	Failover bool              `json:"failover" doc:"whether another node takes over, by promotion or by election"`
	MinZones int               `json:"min_zones"`
	Nodes    []core.NodeID     `json:"nodes" doc:"where new queues are placed, the master first; empty means any node"`
	Writable bool              `json:"writable" doc:"whether new topics get queues here, and not all existing queues are down"`
	Settings []monitor.Setting `json:"settings"`
	Warnings []string          `json:"warnings,omitempty" doc:"why queues are unavailable, or not replicated as stated"`
}

// BrokerList is the response that lists all brokers.
type BrokerList struct {
	Items []Broker `json:"items"`
}

// BrokerChange is the request to change a broker. An omitted field keeps its value, except that a new mode restores
// that mode's default number of replicas.
type BrokerChange struct {
	Mode     topology.Mode      `json:"mode,omitempty" enum:"single,async,sync,strict,dledger" doc:"a new mode has its default number of replicas"`
	Replicas *int               `json:"replicas,omitempty" minimum:"1" maximum:"7" doc:"the replication factor, including the master"`
	Flush    *bool              `json:"flush,omitempty" doc:"whether messages are on disk before they are acknowledged"`
	Promote  *bool              `json:"promote,omitempty" doc:"whether a synchronous slave takes over from a failed master"`
	MinZones *int               `json:"min_zones,omitempty" minimum:"1" doc:"the number of zones that must have a message before it is acknowledged"`
	Settings map[string]*string `json:"settings,omitempty" doc:"settings by RocketMQ's names; null sets the default"`
}

var brokerSettingDescriptions = map[string]string{
	topology.SettingKeep:               "Retention in hours.",
	topology.SettingSize:               "Largest message body in bytes.",
	topology.SettingDelays:             "Delays of the delay levels and of retries.",
	topology.SettingTimerMax:           "Longest delay of a scheduled message, in seconds.",
	topology.SettingCheckAfter:         "Milliseconds until an open transaction is first checked.",
	topology.SettingCheckInterval:      "Milliseconds between the checks of an open transaction.",
	topology.SettingCheckMax:           "Number of checks before a transaction is abandoned.",
	topology.SettingRejectTransactions: "Whether transactional messages are rejected.",
}

// brokers returns all brokers except the one that represents topics shared by other protocols.
func (o *Operations) brokers() []*topology.Group {
	return slices.DeleteFunc(o.Admin.View().Groups(), func(g *topology.Group) bool { return g.Name == topology.SharedGroup })
}

func (o *Operations) findBroker(name string) (*topology.Group, error) {
	var names []string
	for _, g := range o.brokers() {
		if g.Name == name {
			return g, nil
		}
		names = append(names, g.Name)
	}
	return nil, &core.Error{Op: "find broker", Name: name, Kind: core.NotExist,
		Detail: fmt.Sprintf("not found (the brokers are: %s)", strings.Join(names, ", "))}
}

// ListBrokers describes all brokers.
func (o *Operations) ListBrokers() BrokerList {
	list, defaults := BrokerList{Items: []Broker{}}, topology.DefaultSettings(0).Values()
	writable := o.Admin.View().Everywhere(0, 0, 0)
	for _, g := range o.brokers() {
		policy := g.Policy()
		b := Broker{Name: g.Name, Mode: g.Mode, Replicas: policy.Copies, Flush: policy.Flush == core.FlushEach,
			Promote: g.Promote, Failover: g.Elects(), MinZones: max(1, g.MinZones),
			Nodes:    append([]core.NodeID{}, g.Places(o.Core.Cluster().Nodes())...),
			Writable: slices.ContainsFunc(writable, func(w topology.Wish) bool { return w.Group == g.Name })}
		witnessVotes := policy.Raft() && b.Replicas == 3 && len(b.Nodes) == 2 &&
			slices.ContainsFunc(o.Core.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Witness && n.Alive })
		if n := len(b.Nodes); n > 0 && n < b.Replicas && !witnessVotes {
			b.Warnings = append(b.Warnings, fmt.Sprintf("only %d of %d replicas can be placed on the available nodes", n, b.Replicas))
			b.Failover = b.Failover && n > 1 && (!policy.Raft() || n > 2)
		}
		if topics, all := o.Admin.View().UnavailableTopics(g); len(topics) > 0 {
			b.Writable = b.Writable && !all
			b.Warnings = append(b.Warnings, "these topics have queues that cannot accept writes: "+abbreviate(topics)+"; see trine status")
		}
		converting, unconverted := o.Admin.View().TopicsInOtherMode(g)
		if len(converting) > 0 {
			b.Warnings = append(b.Warnings, "these topics are still being converted to its mode: "+abbreviate(converting))
		}
		if len(unconverted) > 0 {
			warning := "these topics do not use its mode: " + abbreviate(unconverted)
			if o.Admin.View().ConversionRemovesReplicas(g) {
				warning += "; converting them to it would remove replicas"
			} else {
				warning += fmt.Sprintf("; to convert them, run trine broker alter %s --mode %s", g.Name, g.Mode)
			}
			b.Warnings = append(b.Warnings, warning)
		}
		values := g.Settings.Values()
		for _, name := range topology.SettingNames() {
			b.Settings = append(b.Settings, monitor.Setting{Name: name, Value: values[name], Default: defaults[name],
				Overridden: values[name] != defaults[name], Description: brokerSettingDescriptions[name]})
		}
		list.Items = append(list.Items, b)
	}
	return list
}

// abbreviate lists the first few names.
func abbreviate(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// AlterBroker plans the change of a broker's replication, and then that of its settings.
func (o *Operations) AlterBroker(ctx context.Context, name string, request BrokerChange) (*op, error) {
	g, err := o.findBroker(name)
	if err != nil {
		return nil, err
	}
	if nodes, _ := reconcile.StorageNodes(o.Core.Cluster().Nodes()); request.Replicas != nil && *request.Replicas > nodes {
		return nil, invalid("replication factor %d exceeds the number of nodes (%d)", *request.Replicas, nodes)
	}
	replication, settings, err := request.configLines(g)
	if err != nil {
		return nil, err
	}
	alteration := new(op)
	for i, lines := range [][]string{replication, settings} {
		if len(lines) == 0 {
			continue
		}
		after, puts, err := o.Admin.PreviewBroker(name, lines)
		if err != nil {
			return nil, err
		}
		item := newItem(operation.Update, "broker", name)
		item.Puts = puts
		item.SetAll(brokerFields(g), brokerFields(after))
		if i == 0 {
			item.Text = fmt.Sprintf("Change the replication of %s, and convert %s", item.Object(), english.Count(len(puts), "queue"))
			item.Puts = append(puts, core.Change{Define: &core.Definition{Policy: after.Policy()}}) // stands for its future queues
		}
		var changes []operation.Change
		if len(item.Fields) > 0 || i == 0 && len(puts) > 0 {
			impact.Assess(ctx, o.Core, item)
			changes = append(changes, item.Change)
		}
		alteration.Add(func(ctx context.Context) error { return o.Admin.ConfigureBroker(ctx, name, lines) }, changes...)
	}
	return alteration, nil
}

// brokerFields returns what a plan shows of a broker.
func brokerFields(g *topology.Group) map[string]string {
	fields, policy := g.Settings.Values(), g.Policy()
	if fields["mode"] = string(g.Mode); g.HasDefaultMode {
		fields["mode"] += " (the cluster's default)"
	}
	fields["replicas"], fields["min_zones"] = fmt.Sprint(policy.Copies), fmt.Sprint(max(1, g.MinZones))
	fields["flush"], fields["promote"] = fmt.Sprint(policy.Flush == core.FlushEach), fmt.Sprint(g.Promote)
	return fields
}

// configLines translates the request to the keys of mqadmin updateBrokerConfig: those for the replication, and the others.
func (ask *BrokerChange) configLines(g *topology.Group) (lines, settings []string, err error) {
	add := func(key string, value any) { lines = append(lines, fmt.Sprintf("%s=%v", key, value)) }
	mode := cmp.Or(ask.Mode, g.Mode)
	if ask.Mode != "" { // even if it is unchanged, to convert queues that have another mode
		add("trineMode", mode)
	}
	if ask.Mode == g.Mode { // setting the mode resets the number of replicas
		add("totalReplicas", g.Copies)
	}
	if ask.Replicas != nil {
		add("totalReplicas", *ask.Replicas)
	}
	switch {
	case ask.Flush == nil:
	case *ask.Flush:
		add("flushDiskType", "SYNC_FLUSH")
	case mode == topology.ModeDLedger:
		return nil, nil, invalid("mode dledger always flushes messages before it acknowledges them")
	default:
		add("flushDiskType", "ASYNC_FLUSH")
	}
	if ask.Promote != nil {
		add("trinePromote", *ask.Promote)
	}
	if ask.MinZones != nil {
		add("trineMinZones", *ask.MinZones)
	}
	for _, name := range slices.Sorted(maps.Keys(ask.Settings)) {
		if !topology.IsSetting(name) {
			return nil, nil, unknownSetting(name, topology.SettingNames())
		}
		settings = append(settings, name+"="+*cmp.Or(ask.Settings[name], new(topology.DefaultSettings(0).Values()[name])))
	}
	return lines, settings, nil
}
