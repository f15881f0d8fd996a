package topology

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/limits"
)

// Names of topics that brokers themselves use.
const (
	RetryPrefix   = interop.RetryPrefix
	DlqPrefix     = interop.DlqPrefix
	TemplateTopic = "TBW102"
	ScheduleTopic = interop.ScheduleTopic
	TimerTopic    = interop.TimerTopic
	HalfTopic     = interop.HalfTopic
	OpTopic       = interop.OpTopic
	CheckMaxTopic = interop.CheckMaxTopic
	traceTopic    = "RMQ_SYS_TRACE_TOPIC"
)

// ScheduleReader is under whose name the positions of the delay levels stand among the consumers'
// offsets. No client can have it.
const ScheduleReader = interop.ScheduleReader

// SystemTopics are those that a fresh broker names when asked for them.
var SystemTopics = []string{TemplateTopic, "SELF_TEST_TOPIC", "BenchmarkTest", ScheduleTopic,
	HalfTopic, OpTopic, CheckMaxTopic, traceTopic}

// The system flags of topics: made or retried by clients in unit mode.
const (
	FlagUnit    = 1
	FlagUnitSub = 2
)

// UnitFlag gives the flag of a topic that a client in unit mode makes.
func UnitFlag(topic string) int {
	if strings.HasPrefix(topic, RetryPrefix) {
		return FlagUnitSub
	}
	return FlagUnit
}

// Wish is what a topic shall have of one group.
type Wish struct {
	Group       string
	Read, Write int
	Perm        int
}

// Change is a topic to be made or altered. A change that asks for what is there
// already does nothing.
type Change struct {
	Topic  string
	Wishes []Wish
	Grow   bool              // parts that are there stay as they are: only missing ones are made
	Flags  int               // system flags that it shall have too
	Alter  func(d *TopicDoc) // nil, or: what else to set
	Exists *bool             // if set, the change fails unless this tells whether the topic exists

	others []*Change // in the same transaction
	done   []func(error)
}

// WrongName says what is wrong with a topic's name, in RocketMQ's words; "": nothing.
func WrongName(name string) string {
	most := wire.TopicBytesMax
	if len(name) > 0 && name[0] == '%' {
		most += len(RetryPrefix)
	}
	switch {
	case name == "":
		return "The specified topic is blank."
	case len(name) > most:
		return "The specified topic is longer than topic max length."
	}
	for i := range len(name) {
		c := name[i]
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' ||
			c == '_' || c == '-' || c == '%' || c == '|') {
			return "The specified topic contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$"
		}
	}
	return ""
}

// groupBytesMax is how long the name of a consumer group may be, as clients have it.
const groupBytesMax = 255

// NamesGroup says whether a consumer group may have a name. Under others, which begin with a
// control character, brokers keep positions of their own beside those of groups.
func NamesGroup(name []byte) bool {
	return len(name) > 0 && len(name) <= groupBytesMax &&
		!slices.ContainsFunc(name, func(c byte) bool { return c < ' ' })
}

// CheckName refuses what clients refuse, and what would not be a name here.
func CheckName(name string) error {
	if why := WrongName(name); why != "" {
		return &core.Error{Op: "create topic", Name: name, Kind: core.Invalid, Detail: why}
	}
	return nil
}

// Internal says whether brokers alone write to a topic of that name.
func Internal(name string) bool { return interop.Internal(name) }

// Ensure makes what is missing of a topic and calls done on the node's loop. Equal
// asks that wait are answered together; changes go to the catalog one by one, so
// that this node never conflicts with itself over the numbers.
func (v *View) Ensure(c *Change, done func(error)) {
	c.done = []func(error){done}
	v.mu.Lock()
	for _, w := range v.changes {
		if w.Topic == c.Topic && w.Alter == nil && c.Alter == nil && w.Grow && c.Grow && w.Flags == c.Flags &&
			slices.Equal(w.Wishes, c.Wishes) {
			w.done = append(w.done, done)
			v.mu.Unlock()
			return
		}
	}
	v.changes = append(v.changes, c)
	first := len(v.changes) == 1
	v.mu.Unlock()
	if first {
		v.putTopic(c)
	}
}

// EnsureAll is like Ensure for changes of different topics, which it commits in one transaction.
func (v *View) EnsureAll(changes []*Change, done func(error)) {
	changes[0].others = changes[1:]
	v.Ensure(changes[0], done)
}

// changed ends a change and begins the next.
func (v *View) changed(c *Change, err error) {
	v.mu.Lock()
	v.changes = v.changes[1:]
	var next *Change
	if len(v.changes) > 0 {
		next = v.changes[0]
	}
	v.mu.Unlock()
	for _, done := range c.done {
		done(err)
	}
	if next != nil {
		v.putTopic(next)
	}
}

// putTopic puts a change that is the first of v.changes.
func (v *View) putTopic(c *Change) {
	front.UpdateOnLoop(v.core.Cluster(), func(tx *front.Tx) error { return v.planTopics(tx, c) }, func(err error) { v.changed(c, err) })
}

// planTopics adds a change and its others to a transaction, and reserves the numbers of their new queues.
func (v *View) planTopics(tx *front.Tx, c *Change) error {
	first, expect := uint32(1), core.NoRevision
	if d, ok := v.core.Cluster().Get(numbersKey); ok {
		n, _ := strconv.ParseUint(string(d.Value), 10, 32)
		first, expect = uint32(n), d.Revision
	}
	next := first
	for _, one := range append([]*Change{c}, c.others...) {
		puts, err := v.topicPuts(tx, one, &next)
		if err != nil {
			return err
		}
		tx.Apply(puts...)
	}
	if next != first {
		tx.Apply(core.Change{Key: numbersKey, Expect: expect, Value: strconv.AppendUint(nil, uint64(next), 10)})
	}
	return nil
}

// topicPuts returns the changes of the metadata for c, if there are any. next is the first unused queue number.
func (v *View) topicPuts(tx *front.Tx, c *Change, next *uint32) ([]core.Change, error) {
	if err := v.refuseShared(c.Topic); err != nil {
		return nil, err
	}
	cluster := v.core.Cluster()
	var d TopicDoc
	expect := core.NoRevision
	if old, ok := cluster.Get(topicPrefix + c.Topic); ok {
		if err := json.Unmarshal(old.Value, &d); err != nil {
			return nil, &core.Error{Op: "create topic", Name: c.Topic, Kind: core.Invalid,
				Detail: "failed to decode topic metadata", Err: err}
		}
		expect = old.Revision
	}
	if exists := expect != core.NoRevision; c.Exists != nil && exists != *c.Exists {
		return nil, &core.Error{Op: "configure topic", Name: c.Topic, Kind: map[bool]core.Kind{true: core.Exist, false: core.NotExist}[exists]}
	}
	before := wire.Encode(&d)
	d.SysFlag |= c.Flags
	if c.Alter != nil {
		previous := d.tiering()
		c.Alter(&d) // first, because the attributes determine the retention of new queues
		if err := v.updateTiering(c.Topic, &d, previous); err != nil {
			return nil, err
		}
	}
	var puts []core.Change
	for _, w := range c.Wishes {
		defines, err := v.apply(tx, &d, c, w, next)
		if err != nil {
			return nil, err
		}
		puts = append(puts, defines...)
	}
	if len(puts) > 0 {
		if err := limits.ReservePartitions(tx, v.core, puts[0].Define.Name, len(puts)); err != nil {
			return nil, err
		}
	}
	after := wire.Encode(&d)
	if expect != core.NoRevision && string(after) == string(before) {
		return nil, nil
	}
	if err := v.Topic([]byte(c.Topic)).RefuseReadOnly("change topic"); err != nil {
		return nil, err
	}
	puts = append(puts, core.Change{Key: topicPrefix + c.Topic, Value: after, Expect: expect})
	if expect == core.NoRevision {
		puts = append(puts, sharing.Untaken(interop.Name, c.Topic))
	}
	return puts, nil
}

// apply makes one wish part of d and gives the streams that it needs.
func (v *View) apply(tx *front.Tx, d *TopicDoc, c *Change, w Wish, next *uint32) ([]core.Change, error) {
	p := d.Part(w.Group)
	if p != nil && c.Grow && (!Internal(c.Topic) || len(p.Numbers) >= w.Read) {
		return nil, nil
	}
	if w.Read < 1 || w.Write < 1 || max(w.Read, w.Write) > QueuesMax {
		return nil, &core.Error{Op: "create topic", Name: c.Topic, Kind: core.Invalid,
			Detail: fmt.Sprintf("readQueueNums (%d) and writeQueueNums (%d) must be from 1 to %d", w.Read, w.Write, QueuesMax)}
	}
	if p == nil {
		d.Parts = append(d.Parts, PartDoc{Group: w.Group})
		slices.SortFunc(d.Parts, func(a, b PartDoc) int { return strings.Compare(a.Group, b.Group) })
		p = d.Part(w.Group)
	}
	p.Read, p.Write, p.Perm = w.Read, w.Write, w.Perm
	var puts []core.Change
	for id := len(p.Numbers); id < max(w.Read, w.Write); id++ {
		if *next > wire.QueueNumberMax {
			return nil, sharing.NumbersExhausted("create topic", c.Topic)
		}
		p.Numbers = append(p.Numbers, *next)
		*next++
		def := v.queueDefinition(c.Topic, d, v.ReadGroup(tx, w.Group), id)
		puts = append(puts, core.Change{Define: &def})
	}
	return puts, nil
}

// queueDefinition says what the stream of a queue is.
func (v *View) queueDefinition(topic string, d *TopicDoc, g *Group, id int) core.Definition {
	if topic == TimerTopic { // a queue in which messages expire
		return core.Definition{Name: streamName(topic, g.Name, id), Policy: g.timerPolicy(),
			Labels: g.mode(topic).Labels(nil),
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, ForwardTo: []byte("{}"),
				ForwardRetry: true}}
	}
	keep := g.Settings.keep(topic, d, v.core.Cluster().Version())
	mode, policy := g.mode(topic), g.Policy()
	if g.HasDefaultMode {
		mode, policy = reconcile.Initial(v.core.Cluster(), mode, policy)
	}
	return core.Definition{Name: streamName(topic, g.Name, id), Policy: policy, Keep: keep,
		At: g.Places(v.core.Cluster().Nodes()), Labels: mode.Labels(nil)}
}

// Everywhere wishes the same of every group that takes writes at present: one whose
// node is away cannot be given queues, and must not keep the others from having them.
func (v *View) Everywhere(read, write, perm int) []Wish {
	var ws []Wish
	nodes := v.core.Cluster().Nodes()
	for _, g := range v.Groups() {
		if !g.Wiped && g.Name != SharedGroup && g.writable(nodes) {
			ws = append(ws, Wish{g.Name, read, write, perm})
		}
	}
	return ws
}

// writable says whether a group's master lives, or somebody who may take its place.
func (g *Group) writable(nodes []core.NodeInfo) bool {
	at := g.Places(nodes)
	return g.Detached(nodes) || slices.ContainsFunc(nodes, func(n core.NodeInfo) bool {
		return n.Alive && (n.Node == at[0] || g.Elects() && slices.Contains(at, n.Node))
	})
}

// SetGroup creates a broker group or changes its replication, and converts its queues. edit receives the current
// configuration, and is called again after a concurrent change. Nothing changes if a queue would lose its last running
// replica. done is called once.
func (v *View) SetGroup(name string, edit func(*GroupConf), done func(error)) {
	if err := CheckName(name); err != nil || name[0] == '%' || name == SharedGroup {
		done(&core.Error{Op: "configure broker group", Name: name, Kind: core.Invalid, Err: err,
			Detail: "the name may contain only letters, digits, '|', '_' and '-', and must not be " + SharedGroup})
		return
	}
	v.convertGroup(name, func(d *GroupDoc) { edit(&d.GroupConf) }, done)
}

// convertGroup changes a group's document together with its first queues, and then converts the others.
func (v *View) convertGroup(name string, alter func(d *GroupDoc), done func(error)) {
	var first []core.Change
	front.UpdateOnLoop(v.core.Cluster(), func(tx *front.Tx) error {
		g := v.changeGroup(tx, name, alter)
		if err := v.checkGroup(g); err != nil {
			return err
		}
		first = v.queueAlters(g)
		tx.Apply(first[:min(len(first), altersPerPut)]...)
		return nil
	}, func(err error) {
		if err != nil || len(first) <= altersPerPut {
			done(err)
			return
		}
		v.alterOthers(func(tx *front.Tx) []core.Change { return v.queueAlters(v.ReadGroup(tx, name)) }, first[:altersPerPut], done)
	})
}

// AlterGroup changes a group's document, which may not be there yet. To change the mode, use SetGroup.
func (v *View) AlterGroup(name string, alter func(d *GroupDoc), done func(error)) {
	front.UpdateOnLoop(v.core.Cluster(), func(tx *front.Tx) error {
		keepsDefault := v.Group(name).HasDefaultMode
		v.changeGroup(tx, name, func(d *GroupDoc) {
			alter(d)
			if keepsDefault {
				d.Mode = ""
			}
		})
		return nil
	}, done)
}

// ReadGroup is like Group, and makes a transaction depend on the result.
func (v *View) ReadGroup(tx *front.Tx, name string) *Group {
	tx.Depend(groupPrefix + name)
	return v.Group(name)
}

// changeGroup stores a group's document, and returns the group as it is afterward.
func (v *View) changeGroup(tx *front.Tx, name string, alter func(d *GroupDoc)) *Group {
	g := *v.Group(name)
	if _, exists := tx.Get(groupPrefix + name); !exists && g.Home == 0 && name != SharedGroup {
		tx.List(groupPrefix)
		g.Index = v.freeIndex()
	}
	alter(&g.GroupDoc)
	tx.Put(groupPrefix+name, wire.Encode(&g.GroupDoc))
	return &g
}

// freeIndex gives the least index that no group has.
func (v *View) freeIndex() int {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for i := 1; ; i++ {
		taken := false
		for _, d := range v.groupDocs {
			taken = taken || d.Index == i
		}
		if !taken {
			return i
		}
	}
}

const altersPerPut = 256

// queueAlters gives the changes that bring the streams of a group's queues in line with it. Those
// that have no leader come first: if one is refused, as a rule nothing was changed yet.
func (v *View) queueAlters(g *Group) (puts []core.Change) {
	policy, nodes := g.Policy(), v.core.Cluster().Nodes()
	var led []core.Change
	for _, topicName := range v.Topics() {
		t := v.Topic([]byte(topicName))
		if t == nil || t.Part(g.Name) == nil {
			continue
		}
		for _, q := range t.Part(g.Name).Queues {
			s := q.Stream.Load()
			if s == nil || s.Role != core.RoleOwn {
				continue
			}
			labels := g.mode(topicName).Applied(s)
			if topicName == TimerTopic {
				if timer := g.timerPolicy(); timer.MinZones != s.Policy.MinZones {
					led = append(led, core.Change{Stream: q.Name, IfID: s.ID, Alter: &core.Alteration{Policy: &timer, Labels: labels}})
				}
				continue
			}
			at := g.Places(nodes, s.At...)
			if s.Policy == policy && (at == nil || slices.Equal(s.At, at)) {
				continue
			}
			put := core.Change{Stream: q.Name, IfID: s.ID, Alter: &core.Alteration{Policy: &policy, At: at, Labels: labels}}
			if labels != nil && reconcile.WouldBeginWithTwoVoters(s, policy, nodes) {
				put.Alter = &core.Alteration{Labels: reconcile.Follow(s, labels)}
			}
			if s.Leader == 0 {
				puts = append(puts, put)
			} else {
				led = append(led, put)
			}
		}
	}
	return append(puts, led...)
}

// alterQueues commits the alterations that find returns, a bounded number at a time. It alters each queue only once.
func (v *View) alterQueues(find func(*front.Tx) []core.Change, done func(error)) {
	v.alterOthers(find, nil, done)
}

// alterOthers is like alterQueues, but skips the queues in altered, whose change of mode may still be in progress.
func (v *View) alterOthers(find func(*front.Tx) []core.Change, altered []core.Change, done func(error)) {
	skip := map[core.StreamID]bool{}
	for _, c := range altered {
		skip[c.IfID] = true
	}
	var left []core.Change
	front.Update(v.core.Cluster(), func(tx *front.Tx) error {
		left = slices.DeleteFunc(find(tx), func(c core.Change) bool { return skip[c.IfID] })
		tx.Apply(left[:min(len(left), altersPerPut)]...)
		return nil
	}, func(_ core.Revision, err error) {
		if err != nil || len(left) <= altersPerPut {
			done(err)
			return
		}
		v.alterOthers(find, append(altered, left[:altersPerPut]...), done)
	})
}
