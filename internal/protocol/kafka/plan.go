package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
)

// fault is an error that a client is told as it is.
type fault struct {
	code int16
	text string
}

func (e *fault) Error() string { return e.text }

func faultf(code int16, text string, args ...any) error {
	return &fault{code, fmt.Sprintf(text, args...)}
}

// adminFault gives the code and text for an error about a topic.
func adminFault(err error) (int16, *string) {
	if err == nil {
		return errcode.None, nil
	}
	text := err.Error()
	var f *fault
	if errors.As(err, &f) {
		return f.code, &text
	}
	var s *settings.Refusal
	if errors.As(err, &s) {
		return s.Code, &text
	}
	return adminCode(err), &text
}

// newTopic is a topic that is to be made. -1 takes the node's default.
type newTopic struct {
	name       string
	partitions int
	copies     int
	assignment map[int32][]int32 // nodes of each partition; nil: the catalog places them
	written    map[string]string
}

// topicPlan is a topic that can be made.
type topicPlan struct {
	explicit bool // the client has chosen the replication factor
	newTopic
	id       [16]byte
	settings settings.Topic
}

// copiesMax is the most copies that a stream may have.
const copiesMax = 7

// planTopic checks what is asked, as this node's catalog stands.
func (f *Front) planTopic(n newTopic) (*topicPlan, error) {
	p, err := f.planNewTopic(n)
	if err != nil {
		return p, err
	}
	p.copies = max(p.copies, f.cfg.MinCopies)
	return p, f.checkMinZones(&p.settings, nil, p.copies)
}

// checkSettings returns an error if a topic's settings cannot replace its previous ones.
func (f *Front) checkSettings(s, previous *settings.Topic) error {
	version := f.core.Cluster().Version()
	return cmp.Or(s.CheckChange(previous), settings.CheckVersion(s.Written, version), f.brokers.Now().CheckTiering(s, previous, version))
}

// checkMinZones rejects a minimum number of zones that a topic with so many replicas could never reach.
// old holds the topic's present settings, if it exists.
func (f *Front) checkMinZones(s *settings.Topic, old map[string]string, copies int) error {
	value, set := s.Written[settings.MinZones]
	if !set || value == old[settings.MinZones] {
		return nil
	}
	policy, cluster := s.Policy(copies), f.core.Cluster()
	problem := core.LayoutOf(cluster.Nodes()).CheckMinZones(policy.MinZones, cluster.Version())
	if problem == nil && !errors.As(policy.Check(), &problem) {
		return nil
	}
	return faultf(errcode.InvalidConfig, "Invalid value %s for configuration %s: %s", value, settings.MinZones, problem.Detail)
}

// planNewTopic checks a new topic's name and settings, and decides on its partitions and replicas.
func (f *Front) planNewTopic(n newTopic) (*topicPlan, error) {
	p := &topicPlan{newTopic: n, explicit: n.copies != -1 || n.assignment != nil}
	if why := settings.WrongName(n.name); why != "" {
		return nil, faultf(errcode.InvalidTopicException, "Topic name is invalid: %s", why)
	}
	if f.topics.get(n.name) != nil {
		return nil, faultf(errcode.TopicAlreadyExists, "Topic '%s' already exists.", n.name)
	}
	if other := f.topics.collides(n.name); other != "" {
		return nil, faultf(errcode.InvalidTopicException, "Topic '%s' collides with existing topic: %s", n.name, other)
	}
	if ownTopic(n.name) {
		return nil, faultf(errcode.InvalidTopicException, "Topic '%s' is internal and is created automatically.", n.name)
	}
	var err error
	if p.settings, err = f.brokers.Now().Topic(n.written); err != nil {
		return nil, err
	}
	if err := f.checkSettings(&p.settings, f.brokers.Now().Defaults()); err != nil {
		return nil, err
	}
	if n.assignment != nil {
		return p, f.planAssignment(p)
	}
	if p.partitions == -1 {
		p.partitions = int(f.brokers.Now().Int(settings.Partitions))
	}
	if p.partitions <= 0 {
		return nil, faultf(errcode.InvalidPartitions,
			"Number of partitions was set to an invalid non-positive value.")
	}
	if p.partitions > partitionsMax {
		return nil, faultf(errcode.InvalidPartitions, "A topic cannot have more than %d partitions.", partitionsMax)
	}
	if p.copies == -1 {
		p.copies = f.copies() // as many as there can be, and more once there are nodes
		return p, nil
	}
	return p, f.checkCopies(p.copies)
}

// copies is how many a topic gets that does not say.
func (f *Front) copies() int { return int(f.brokers.Now().Int(settings.Copies)) }

// checkCopies validates a replication factor. As in Kafka, nodes that are down count too. The partitions get their
// missing replicas when those nodes return.
func (f *Front) checkCopies(copies int) error {
	registered := 0
	for _, n := range f.core.Cluster().Nodes() {
		if isRegistered(&n) {
			registered++
		}
	}
	switch {
	case copies <= 0:
		return faultf(errcode.InvalidReplicationFactor, "Replication factor must be larger than 0.")
	case copies > registered:
		return faultf(errcode.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): "+
			"The target replication factor of %d cannot be reached because only %d "+
			"broker(s) are registered.",
			copies, copies, registered)
	case copies > copiesMax:
		return faultf(errcode.InvalidReplicationFactor, "Replication factor cannot be larger than %d.", copiesMax)
	}
	return nil
}

// isRegistered reports whether a node has joined the cluster and was not removed. It may be down.
func isRegistered(n *core.NodeInfo) bool { return n.Disk != 0 && !n.Removed }

// planAssignment checks where a client wants the partitions to lie.
func (f *Front) planAssignment(p *topicPlan) error {
	if p.newTopic.partitions != -1 || p.newTopic.copies != -1 {
		return faultf(errcode.InvalidRequest, "A manual partition assignment was specified, "+
			"but numPartitions or replicationFactor was not set to -1.")
	}
	p.partitions = len(p.assignment)
	if p.partitions > partitionsMax {
		return faultf(errcode.InvalidPartitions, "A topic cannot have more than %d partitions.", partitionsMax)
	}
	for i := range int32(p.partitions) {
		nodes, ok := p.assignment[i]
		if !ok {
			return faultf(errcode.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		if err := f.checkNodes(i, nodes, p.copies); err != nil {
			return err
		}
		p.copies = len(nodes)
	}
	return nil
}

// checkNodes checks one partition's nodes; copies is how many there must be, -1 any. As in Kafka, all but one of them
// may be down.
func (f *Front) checkNodes(partition int32, nodes []int32, copies int) error {
	if len(nodes) == 0 || len(nodes) > copiesMax || copies != -1 && len(nodes) != copies {
		return faultf(errcode.InvalidReplicaAssignment,
			"All partitions must have the same number of replicas, from 1 to %d.", copiesMax)
	}
	all, anyAlive := f.core.Cluster().Nodes(), false
	for i, id := range nodes {
		at := slices.IndexFunc(all, func(n core.NodeInfo) bool { return int32(n.Node) == id })
		if at < 0 || !isRegistered(&all[at]) || all[at].Witness || slices.Contains(nodes[:i], id) {
			return faultf(errcode.InvalidReplicaAssignment, "Broker %d in the replica assignment is unknown or listed more than once.", id)
		}
		anyAlive = anyAlive || all[at].Alive
	}
	if !anyAlive {
		return faultf(errcode.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for "+
			"partition %d are fenced or in controlled shutdown.", partition)
	}
	return nil
}

// collides gives a topic whose name differs by '.' and '_' only, or "".
func (ts *topics) collides(name string) string {
	if !strings.ContainsAny(name, "._") {
		return ""
	}
	plain := strings.ReplaceAll(name, ".", "_")
	for _, t := range ts.all() {
		if strings.ReplaceAll(t.name, ".", "_") == plain {
			return t.name
		}
	}
	return ""
}

func nodeIDs(ids []int32) []core.NodeID {
	var out []core.NodeID
	for _, id := range ids {
		out = append(out, core.NodeID(id))
	}
	return out
}

// define returns the stream of one partition. explicit reports whether the client has chosen the replication factor.
func (f *Front) define(topic string, i int32, s *settings.Topic, copies int, explicit bool, at []int32) *core.Definition {
	var labels []byte
	if explicit {
		labels = []byte(explicitReplicas)
	}
	mode := f.partitionMode(s, explicit || ownTopic(topic))
	return &core.Definition{Name: streamName(topic, i), Policy: s.Policy(copies),
		Keep: s.Keep, At: nodeIDs(at), Labels: mode.Labels(f.core.Cluster(), labels)}
}

// putTopic makes a topic whole, or not at all. done is called by the node's loop.
func (f *Front) putTopic(p *topicPlan, done func(error)) {
	p.id = f.cfg.NewID()
	cs := []core.Change{{Key: topicKey(p.name), Value: encodeTopic(p.id, p.partitions, p.written),
		Expect: core.NoRevision}, sharing.Untaken(interop.Name, p.name)}
	for i := range int32(p.partitions) {
		cs = append(cs, core.Change{Define: f.define(p.name, i, &p.settings, p.copies, p.explicit, p.assignment[i])})
	}
	front.UpdateOnLoop(f.core.Cluster(), front.Applying(cs...), func(err error) {
		if k := core.KindOf(err); k == core.Conflict || k == core.Exist {
			err = &core.Error{Op: "create topic", Name: p.name, Kind: core.Exist, Err: err}
		}
		done(err)
	})
}
