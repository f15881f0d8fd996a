package topics

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/limits"
)

// UseDefault selects the broker's default number of partitions or replication factor in a NewTopic.
const UseDefault = -1

// NewTopic is a request for a topic.
type NewTopic struct {
	Name       string
	Partitions int
	Replicas   int
	Assignment map[int32][]int32 // the nodes of each partition; if nil, the cluster places them
	Configs    map[string]string
	// ByOperator reports whether a user chose Replicas with Trine's own tools, which allows fewer than the default.
	ByOperator bool
}

// Creation is a valid NewTopic, with the defaults filled in.
type Creation struct {
	NewTopic
	ID       [16]byte // set by Create
	settings settings.Topic
	explicit bool // the client has chosen the replication factor
}

// Validate checks a request for a topic against this node's metadata.
func (m *Manager) Validate(n NewTopic) (*Creation, error) {
	if err := m.checkName(n.Name); err != nil {
		return nil, err
	}
	c := &Creation{NewTopic: n, explicit: n.Replicas != UseDefault || n.Assignment != nil}
	var err error
	if c.settings, err = m.Defaults().Topic(n.Configs); err != nil {
		return nil, err
	}
	if err := m.checkSettings(&c.settings, m.Defaults().Defaults()); err != nil {
		return nil, err
	}
	if n.Assignment != nil {
		err = m.checkAssignment(c)
	} else {
		err = m.checkCounts(c)
	}
	if err != nil {
		return nil, err
	}
	if err := m.ReservePartitions(nil, n.Name, c.Partitions); err != nil {
		return nil, err
	}
	m.applyMinimum(c)
	return c, m.checkMinZones(&c.settings, nil, c.Replicas)
}

// ReservePartitions is limits.ReservePartitions with Kafka's error.
func (m *Manager) ReservePartitions(tx *front.Tx, topic string, count int) error {
	if err := limits.ReservePartitions(tx, m.node.Core, StreamName(topic, 0), count); err != nil {
		return errcode.Errorf(errcode.PolicyViolation, "%v", err)
	}
	return nil
}

// Create creates a topic with all its partitions, or nothing. It calls done on the event loop. If a concurrent request has
// created the topic, the error is of the kind core.Exist.
func (m *Manager) Create(n NewTopic, done func(*Creation, error)) {
	var c *Creation
	m.create(n.Name, func(tx *front.Tx) (err error) {
		c, err = m.PlanCreation(tx, n)
		return err
	}, func(err error) { done(c, err) })
}

// PlanCreation validates a request for a topic, and adds its creation to a transaction.
func (m *Manager) PlanCreation(tx *front.Tx, n NewTopic) (*Creation, error) {
	m.Read(tx, n.Name)
	m.lockName(tx, n.Name)
	c, err := m.Validate(n)
	if err == nil {
		err = m.ReservePartitions(tx, n.Name, c.Partitions)
	}
	if err == nil {
		m.planCreation(tx, c)
	}
	return c, err
}

func (m *Manager) create(name string, plan func(*front.Tx) error, done func(error)) {
	front.UpdateOnLoop(m.node.Cluster(), func(tx *front.Tx) error {
		if m.Read(tx, name) != nil {
			return &core.Error{Op: "create topic", Name: name, Kind: core.Exist}
		}
		return plan(tx)
	}, func(err error) {
		if core.KindOf(err) == core.Conflict || errcode.Is(err, errcode.TopicAlreadyExists) {
			err = &core.Error{Op: "create topic", Name: name, Kind: core.Exist, Err: err}
		}
		done(err)
	})
}

func (m *Manager) planCreation(tx *front.Tx, c *Creation) {
	c.ID = m.node.NewID()
	tx.Apply(c.document(), sharing.Untaken(interop.Name, c.Name))
	for i := range int32(c.Partitions) {
		tx.Apply(core.Change{Define: m.define(c.Name, i, &c.settings, c.Replicas, c.explicit, c.Assignment[i])})
	}
}

func (c *Creation) document() core.Change {
	return core.Change{Key: DocumentKey(c.Name), Value: Encode(c.ID, c.Partitions, c.Configs), Expect: core.NoRevision}
}

// define returns the stream of one partition. explicit reports whether the client has chosen the replication factor.
func (m *Manager) define(topic string, index int32, s *settings.Topic, factor int, explicit bool, nodes []int32) *core.Definition {
	var labels []byte
	if explicit {
		labels = []byte(explicitReplicas)
	}
	mode := m.partitionMode(s, explicit || IsInternal(topic))
	return &core.Definition{Name: StreamName(topic, index), Policy: s.Policy(factor),
		Keep: s.Keep, At: NodeIDs(nodes), Labels: mode.Labels(labels)}
}

// NodeIDs converts broker IDs.
func NodeIDs(brokers []int32) (ids []core.NodeID) {
	for _, id := range brokers {
		ids = append(ids, core.NodeID(id))
	}
	return ids
}

// defaultReplicas returns default.replication.factor.
func (m *Manager) defaultReplicas() int { return int(m.Defaults().Int(settings.Copies)) }

var errTooManyPartitions = errcode.Errorf(errcode.InvalidPartitions, "A topic cannot have more than %d partitions.", PartitionsMax)

// checkCounts checks the number of partitions and the replication factor, and fills in their defaults.
func (m *Manager) checkCounts(c *Creation) error {
	if c.Partitions == UseDefault {
		c.Partitions = int(m.Defaults().Int(settings.Partitions))
	}
	switch {
	case c.Partitions <= 0:
		return errcode.Errorf(errcode.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	case c.Partitions > PartitionsMax:
		return errTooManyPartitions
	case c.Replicas == UseDefault:
		c.Replicas = m.defaultReplicas() // with too few nodes, the other replicas follow when more have joined
		return nil
	}
	return m.checkReplicationFactor(c.Replicas)
}

// checkReplicationFactor validates a replication factor. As in Kafka, nodes that are down count too. The partitions get their
// missing replicas when those nodes return.
func (m *Manager) checkReplicationFactor(factor int) error {
	registered := 0
	for _, n := range m.node.Cluster().Nodes() {
		if isRegistered(&n) {
			registered++
		}
	}
	switch {
	case factor <= 0:
		return errcode.Errorf(errcode.InvalidReplicationFactor, "Replication factor must be larger than 0.")
	case factor > registered:
		return errcode.Errorf(errcode.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): "+
			"The target replication factor of %d cannot be reached because only %d "+
			"broker(s) are registered.",
			factor, factor, registered)
	case factor > ReplicasMax:
		return errcode.Errorf(errcode.InvalidReplicationFactor, "Replication factor cannot be larger than %d.", ReplicasMax)
	}
	return nil
}

// isRegistered reports whether a node has joined the cluster and was not removed. It may be down.
func isRegistered(n *core.NodeInfo) bool { return n.Disk != 0 && !n.Removed }

// checkAssignment checks a manual placement, and derives the number of partitions and the replication factor from it.
func (m *Manager) checkAssignment(c *Creation) error {
	if c.Partitions != UseDefault || c.Replicas != UseDefault {
		return errcode.Errorf(errcode.InvalidRequest, "A manual partition assignment was specified, "+
			"but numPartitions or replicationFactor was not set to -1.")
	}
	if c.Partitions = len(c.Assignment); c.Partitions > PartitionsMax {
		return errTooManyPartitions
	}
	for i := range int32(c.Partitions) {
		nodes, ok := c.Assignment[i]
		if !ok {
			return errcode.Errorf(errcode.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		if err := m.checkNodes(i, nodes, c.Replicas); err != nil {
			return err
		}
		c.Replicas = len(nodes)
	}
	return nil
}

// checkNodes checks the nodes of one partition. Their number must be factor, unless that is UseDefault. As in Kafka, all
// but one of them may be down.
func (m *Manager) checkNodes(partition int32, nodes []int32, factor int) error {
	if len(nodes) == 0 || len(nodes) > ReplicasMax || factor != UseDefault && len(nodes) != factor {
		return errcode.Errorf(errcode.InvalidReplicaAssignment,
			"All partitions must have the same number of replicas, from 1 to %d.", ReplicasMax)
	}
	all, anyAlive := m.node.Cluster().Nodes(), false
	for i, id := range nodes {
		at := slices.IndexFunc(all, func(n core.NodeInfo) bool { return int32(n.Node) == id })
		if at < 0 || !isRegistered(&all[at]) || all[at].Witness || slices.Contains(nodes[:i], id) {
			return errcode.Errorf(errcode.InvalidReplicaAssignment, "Broker %d in the replica assignment is unknown or listed more than once.", id)
		}
		anyAlive = anyAlive || all[at].Alive
	}
	if !anyAlive {
		return errcode.Errorf(errcode.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for "+
			"partition %d are fenced or in controlled shutdown.", partition)
	}
	return nil
}
