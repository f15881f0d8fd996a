package admin

import (
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// groupPrefix is where the settings of consumer groups stand: type Group. A group
// without a document has the defaults.
const groupPrefix = "rocket/sub/"

// Group is a consumer group's settings as administrators send them and get them back.
type Group struct {
	Name          string            `json:"groupName"`
	Consume       bool              `json:"consumeEnable"`
	FromMin       bool              `json:"consumeFromMinEnable"`
	Broadcast     bool              `json:"consumeBroadcastEnable"`
	Orderly       bool              `json:"consumeMessageOrderly"`
	RetryQueues   int               `json:"retryQueueNums"`
	RetryMax      int               `json:"retryMaxTimes"`
	RetryPolicy   RetryPolicy       `json:"groupRetryPolicy"`
	BrokerID      int64             `json:"brokerId"`
	Slowly        int64             `json:"whichBrokerWhenConsumeSlowly"`
	Notify        bool              `json:"notifyConsumerIdsChangedEnable"`
	SysFlag       int               `json:"groupSysFlag"`
	TimeoutMinute int               `json:"consumeTimeoutMinute"`
	Attributes    map[string]string `json:"attributes"`
}

// retryMax is how often a message comes again before it is a dead letter.
const retryMax = 16

func newGroup(name string) *Group {
	return &Group{Name: name, Consume: true, FromMin: true, Broadcast: true, RetryQueues: 1,
		RetryMax: retryMax, RetryPolicy: RetryPolicy{Type: retryCustomized},
		Slowly: 1, Notify: true, TimeoutMinute: 15, Attributes: map[string]string{}}
}

// Groups are the settings of all consumer groups. Safe for any goroutine.
type Groups struct {
	mu sync.RWMutex
	at map[string]*Group // those that were told any; what stands here is never changed

	forbidden map[string]map[string]bool // by group and topic
	recorded  map[string]bool            // see RecordGroup; false while the document is being written
}

// NewGroups makes Groups with the defaults. Changed must be told of documents.
func NewGroups() *Groups {
	return &Groups{at: map[string]*Group{}, forbidden: map[string]map[string]bool{}, recorded: map[string]bool{}}
}

// Of gives a group's settings.
func (gs *Groups) Of(name string) *Group {
	if g := gs.told(name); g != nil {
		return g
	}
	return newGroup(name)
}

func (gs *Groups) told(name string) *Group {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	return gs.at[name]
}

// Configured reports whether an administrator has created a group.
func (gs *Groups) Configured(name string) bool { return gs.told(name) != nil }

// MayBroadcast reports whether a group's members may consume in broadcast mode.
func (gs *Groups) MayBroadcast(name string) bool {
	g := gs.told(name)
	return g == nil || g.Broadcast
}

// Changed takes a document of the catalog.
func (gs *Groups) Changed(d *core.Document) {
	gs.forbiddenChanged(d)
	gs.recordedChanged(d)
	key, ours := strings.CutPrefix(d.Key, groupPrefix)
	name, err := url.PathUnescape(key)
	g := newGroup(name)
	if !ours || err != nil || d.Value != nil && json.Unmarshal(d.Value, g) != nil {
		return
	}
	g.Attributes = alterAttributes(nil, g.Attributes) // earlier releases stored them as a change
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if d.Value == nil {
		delete(gs.at, name)
		return
	}
	gs.at[name] = g
}

// groupAsked reads the settings of a group that is to have them.
func (s *Service) groupAsked(b []byte) (core.Change, error) {
	g := newGroup("")
	err := json.Unmarshal(b, g)
	if err == nil && g.Name == "" {
		err = errors.New("group name is required")
	}
	err = errors.Join(err, topology.CheckName(topology.RetryPrefix+g.Name), checkAttributes(groupAttributes, g.Attributes),
		g.RetryPolicy.check())
	g.Attributes = alterAttributes(s.groups.Of(g.Name).Attributes, g.Attributes)
	return core.Change{Key: groupPrefix + url.PathEscape(g.Name), Value: wire.Encode(g)}, err
}

// updateGroup creates a consumer group or changes its settings.
func (s *Service) updateGroup(c *remoting.Conn, _ string, _ core.Now) {
	if _, err := s.groupAsked(c.Cmd.Body); err != nil {
		c.Fail(wire.InvalidParameter, "invalid consumer group settings: "+err.Error())
		return
	}
	s.putGroups(c, slices.Clone(c.Cmd.Body))
}

// updateGroups is like updateGroup for several groups.
func (s *Service) updateGroups(c *remoting.Conn, _ string, _ core.Now) {
	var body struct {
		Groups []json.RawMessage `json:"groupConfigList"`
	}
	err := json.Unmarshal(c.Cmd.Body, &body)
	for _, b := range body.Groups {
		_, wrong := s.groupAsked(b)
		err = errors.Join(err, wrong)
	}
	if err != nil {
		c.Fail(wire.InvalidParameter, "invalid consumer group list: "+err.Error())
		return
	}
	s.putGroups(c, body.Groups...)
}

// putGroups stores valid settings. Their attributes are a change of the stored ones.
func (s *Service) putGroups(c *remoting.Conn, groups ...json.RawMessage) {
	a := c.Ask()
	front.UpdateOnLoop(s.auditedCluster(a.Effects()), func(tx *front.Tx) error {
		for _, b := range groups {
			put, err := s.groupAsked(b)
			if err != nil {
				return err
			}
			tx.Apply(put)
		}
		return nil
	}, func(err error) { c.Finish(a, err) })
}

// auditedCluster returns the cluster for an update that stores groups.
func (s *Service) auditedCluster(effects *audit.Effects) front.Cluster {
	return front.Observe(s.core.Cluster(), func(puts []core.Change) func(error) { return effects.Begin(s.groupRecords(puts...)...) })
}

// allGroups responds with the groups that have settings, are consuming, or have consumed.
func (s *Service) allGroups(c *remoting.Conn, _ string, now core.Now) {
	s.groups.mu.RLock()
	table := maps.Clone(s.groups.at)
	recorded := slices.Collect(maps.Keys(s.groups.recorded))
	s.groups.mu.RUnlock()
	for _, name := range append(recorded, s.host.Groups("")...) {
		if table[name] == nil {
			table[name] = newGroup(name)
		}
	}
	c.Reply(map[string]any{"subscriptionGroupTable": table, "forbiddenTable": s.groups.forbiddenTable(),
		"dataVersion": route.Version{Stamp: int64(now.Wall)}})
}

// groupConfig responds with a group's settings.
func (s *Service) groupConfig(c *remoting.Conn, _ string, _ core.Now) {
	c.Reply(s.groups.Of(c.Cmd.Str("group")))
}

// deleteGroup deletes a group's settings. It also deletes the offsets if the request specifies that, or the group reads
// lite topics.
func (s *Service) deleteGroup(c *remoting.Conn, _ string, _ core.Now) {
	name := c.Cmd.Str("groupName")
	if !topology.NamesGroup([]byte(name)) { // else all groups' offsets would go
		c.Fail(wire.InvalidParameter, "invalid group name")
		return
	}
	if !c.Cmd.Bool("cleanOffset") && !c.Cmd.Bool("removeOffset") && s.groups.Of(name).LiteParent() == "" {
		a := c.Ask()
		s.removeGroup(name, func(err error) { c.Finish(a, err) })
		return
	}
	if !c.Again {
		c.ServeAfter(s.host.Current) // all offsets are known then
		return
	}
	a := c.Ask()
	s.host.Forget(name, func(err error) {
		if err != nil {
			c.Finish(a, err)
			return
		}
		s.removeGroup(name, func(err error) { c.Finish(a, err) })
	})
}

// removeGroup deletes a group's documents, including those that were just written through another node.
func (s *Service) removeGroup(name string, done func(error)) {
	s.core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		front.UpdateOnLoop(s.core.Cluster(), func(tx *front.Tx) error {
			tx.Delete(groupPrefix + url.PathEscape(name))
			tx.Delete(recordedPrefix + url.PathEscape(name))
			for _, d := range tx.List(forbiddenKey(name, "")) {
				tx.Delete(d.Key)
			}
			return nil
		}, done)
	})
}

// exists says whether a group was told settings, consumes, or ever did. Ask after Host.Current.
func (s *Service) exists(name string) bool {
	return s.groups.told(name) != nil || len(s.host.Consumed()[name]) > 0 || slices.Contains(s.host.Groups(""), name)
}
