package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Broker describes a broker name, which is a master and its slaves.
type Broker struct {
	Name     string            `json:"name"`
	Mode     topology.Mode     `json:"mode"`
	Replicas int               `json:"replicas"`
	Flush    bool              `json:"flush"`    // messages are on disk before they are acknowledged
	Promote  bool              `json:"promote"`  // a synchronous slave takes over from a failed master
	Failover bool              `json:"failover"` // another node takes over, by promotion or by election
	MinZones int               `json:"min_zones"`
	Nodes    []core.NodeID     `json:"nodes"`    // where new queues are placed, the master first; empty: any node
	Writable bool              `json:"writable"` // new topics get queues here, and not all existing queues are down
	Settings []monitor.Setting `json:"settings"`
	Warnings []string          `json:"warnings,omitempty"` // why queues are unavailable, or not replicated as stated
}

// BrokerList is the response that lists all brokers.
type BrokerList struct {
	Items []Broker `json:"items"`
}

// BrokerChange is the request to change a broker. An omitted field keeps its value, except that a new mode restores
// that mode's default number of replicas.
type BrokerChange struct {
	Mode     topology.Mode      `json:"mode,omitempty"`
	Replicas *int               `json:"replicas,omitempty"`
	Flush    *bool              `json:"flush,omitempty"`
	Promote  *bool              `json:"promote,omitempty"`
	MinZones *int               `json:"min_zones,omitempty"`
	Settings map[string]*string `json:"settings,omitempty"` // null sets the default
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

// authorizeCluster checks the caller's permission for the cluster, and brings this node's metadata up to date.
func (s *server) authorizeCluster(r *httpjson.Request, op auth.Op) error {
	if err := r.Allow(auth.Need{Resource: auth.Resource{Type: auth.Cluster, Name: s.admin.ClusterName()}, Op: op}); err != nil {
		return err
	}
	return s.sync(r)
}

// brokers returns all brokers except the one that represents topics shared by other protocols.
func (s *server) brokers() []*topology.Group {
	return slices.DeleteFunc(s.admin.View().Groups(), func(g *topology.Group) bool { return g.Name == topology.SharedGroup })
}

func (s *server) findBroker(name string) (*topology.Group, error) {
	var names []string
	for _, g := range s.brokers() {
		if g.Name == name {
			return g, nil
		}
		names = append(names, g.Name)
	}
	return nil, &core.Error{Op: "find broker", Name: name, Kind: core.NotExist,
		Detail: fmt.Sprintf("not found (the brokers are: %s)", strings.Join(names, ", "))}
}

func (s *server) listBrokers(r *httpjson.Request) (any, error) {
	if err := s.authorizeCluster(r, auth.Describe); err != nil {
		return nil, err
	}
	list, defaults := BrokerList{Items: []Broker{}}, topology.DefaultSettings(0).Values()
	writable := s.admin.View().Everywhere(0, 0, 0)
	for _, g := range s.brokers() {
		policy := g.Policy()
		b := Broker{Name: g.Name, Mode: g.Mode, Replicas: policy.Copies, Flush: policy.Flush == core.FlushEach,
			Promote: g.Promote, Failover: g.Elects(), MinZones: max(1, g.MinZones),
			Nodes:    append([]core.NodeID{}, g.Places(s.cluster.Nodes())...),
			Writable: slices.ContainsFunc(writable, func(w topology.Wish) bool { return w.Group == g.Name })}
		witnessVotes := policy.Raft() && b.Replicas == 3 && len(b.Nodes) == 2 &&
			slices.ContainsFunc(s.cluster.Nodes(), func(n core.NodeInfo) bool { return n.Witness && n.Alive })
		if n := len(b.Nodes); n > 0 && n < b.Replicas && !witnessVotes {
			b.Warnings = append(b.Warnings, fmt.Sprintf("only %d of %d replicas can be placed on the available nodes", n, b.Replicas))
			b.Failover = b.Failover && n > 1 && (!policy.Raft() || n > 2)
		}
		if topics, all := s.admin.View().UnavailableTopics(g); len(topics) > 0 {
			b.Writable = b.Writable && !all
			b.Warnings = append(b.Warnings, "these topics have queues that cannot accept writes: "+abbreviate(topics)+"; see trine status")
		}
		converting, unconverted := s.admin.View().TopicsInOtherMode(g)
		if len(converting) > 0 {
			b.Warnings = append(b.Warnings, "these topics are still being converted to its mode: "+abbreviate(converting))
		}
		if len(unconverted) > 0 {
			warning := "these topics do not use its mode: " + abbreviate(unconverted)
			if s.admin.View().ConversionRemovesReplicas(g) {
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
	return list, nil
}

// abbreviate lists the first few names.
func abbreviate(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

func (s *server) alterBroker(r *httpjson.Request) (any, error) {
	if err := s.authorizeCluster(r, auth.Alter); err != nil {
		return nil, err
	}
	g, err := s.findBroker(r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	var ask BrokerChange
	if err := httpjson.Decode(r.Body, &ask); err != nil {
		return nil, err
	}
	nodes := slices.DeleteFunc(slices.Clone(s.cluster.Nodes()), func(n core.NodeInfo) bool { return n.Witness })
	if ask.Replicas != nil && *ask.Replicas > len(nodes) {
		return nil, invalid("replication factor %d exceeds the number of nodes (%d)", *ask.Replicas, len(nodes))
	}
	lines, err := ask.configLines(g)
	if err != nil {
		return nil, err
	}
	return nil, s.admin.ConfigureBroker(r.Context(), g.Name, lines)
}

// configLines translates the request to the keys of mqadmin updateBrokerConfig.
func (ask *BrokerChange) configLines(g *topology.Group) (lines []string, err error) {
	add := func(key string, value any) { lines = append(lines, fmt.Sprintf("%s=%v", key, value)) }
	mode := cmp.Or(ask.Mode, g.Mode)
	if ask.Mode != "" { // even if it is unchanged, to convert queues that have another mode
		add("trineMode", mode)
	}
	if ask.Mode == g.Mode { // setting the mode resets the number of replicas
		add("totalReplicas", g.Copies)
	}
	if ask.Replicas != nil {
		if *ask.Replicas < 1 {
			return nil, invalid("replicas must be at least 1, got %d", *ask.Replicas)
		}
		add("totalReplicas", *ask.Replicas)
	}
	switch {
	case ask.Flush == nil:
	case *ask.Flush:
		add("flushDiskType", "SYNC_FLUSH")
	case mode == topology.ModeDLedger:
		return nil, invalid("mode dledger always flushes messages before it acknowledges them")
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
			return nil, unknownSetting(name, topology.SettingNames())
		}
		add(name, *cmp.Or(ask.Settings[name], new(topology.DefaultSettings(0).Values()[name])))
	}
	return lines, nil
}
