package admin

import (
	"encoding/json"
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// updateGroup creates a consumer group or changes its settings.
func (s *Service) updateGroup(c *remoting.Conn, _ string, _ core.Now) {
	if _, err := s.o.Groups.PutJSON(c.Cmd.Body); err != nil {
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
		_, wrong := s.o.Groups.PutJSON(b)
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
			put, err := s.o.Groups.PutJSON(b)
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
	return front.Observe(s.core.Cluster(), func(puts []core.Change) func(error) { return effects.Begin(s.o.Groups.AuditRecords(puts...)...) })
}

// allGroups responds with the groups that have settings, are consuming, or have consumed.
func (s *Service) allGroups(c *remoting.Conn, _ string, now core.Now) {
	table := map[string]*groupconfig.Group{}
	for _, name := range slices.Concat(s.o.Groups.Names(), s.o.Groups.Recorded(), s.o.Members.Groups("")) {
		table[name] = s.o.Groups.Of(name)
	}
	c.Reply(map[string]any{"subscriptionGroupTable": table, "forbiddenTable": s.o.Groups.ForbiddenTable(),
		"dataVersion": route.Version{Stamp: int64(now.Wall)}})
}

// groupConfig responds with a group's settings.
func (s *Service) groupConfig(c *remoting.Conn, _ string, _ core.Now) {
	c.Reply(s.o.Groups.Of(c.Cmd.Str("group")))
}

// deleteGroup deletes a group's settings. It also deletes the offsets if the request specifies that, or the group reads
// lite topics.
func (s *Service) deleteGroup(c *remoting.Conn, _ string, _ core.Now) {
	name := c.Cmd.Str("groupName")
	if !topology.NamesGroup([]byte(name)) { // else all groups' offsets would go
		c.Fail(wire.InvalidParameter, "invalid group name")
		return
	}
	if !c.Cmd.Bool("cleanOffset") && !c.Cmd.Bool("removeOffset") && s.o.Groups.Of(name).LiteParent() == "" {
		a := c.Ask()
		s.removeGroup(name, func(err error) { c.Finish(a, err) })
		return
	}
	if !c.Again {
		c.ServeAfter(s.o.Offsets.Sync) // all offsets are known then
		return
	}
	a := c.Ask()
	s.forget(name, func(err error) {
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
			groupconfig.Delete(tx, name)
			return nil
		}, done)
	})
}

// exists reports whether a group has settings, consumers or offsets. Call it after offsets.Store.Sync.
func (s *Service) exists(name string) bool {
	return s.o.Groups.Configured(name) || len(s.o.Offsets.Consumed()[name]) > 0 || slices.Contains(s.o.Members.Groups(""), name)
}

// groupForbidden handles code 353. It sets whether a group may read a topic, or only reports that if the request has no
// field readable. As in RocketMQ, neither has to exist.
func (s *Service) groupForbidden(c *remoting.Conn, _ string, _ core.Now) {
	group, topic, cluster := c.Cmd.Str("group"), c.Cmd.Str("topic"), s.core.Cluster()
	if !topology.NamesGroup([]byte(group)) || topology.WrongName(topic) != "" {
		c.Fail(wire.InvalidParameter, "invalid group or topic name")
		return
	}
	a, key := c.Ask(), groupconfig.ForbiddenKey(group, topic)
	reply := func(readable bool, err error) {
		if err != nil {
			c.Finish(a, err)
			return
		}
		body := wire.Encode(map[string]any{"group": group, "topic": topic, "readable": readable})
		c.Locked(func(core.Now) { c.ReplyTo(a, body) })
	}
	if c.Cmd.Str("readable") == "" {
		cluster.Sync(func(err error) {
			_, forbidden := cluster.Get(key)
			reply(!forbidden, err)
		})
		return
	}
	readable := c.Cmd.Bool("readable")
	front.UpdateOnLoop(cluster, front.Applying(groupconfig.Forbid(group, topic, !readable)), func(err error) { reply(readable, err) })
}

// forget deletes a group's statistics, its offsets, and the state of its pop and lite consumers.
func (s *Service) forget(group string, done func(error)) {
	s.figures.Forget(group)
	forgetLite := func() { s.o.Lite.Forget(group, done) }
	forgetPop := func() { s.o.Pop.Forget(group, onSuccess(forgetLite, done)) }
	s.o.Offsets.DeleteGroup(group, onSuccess(forgetPop, done))
}

// onSuccess returns a callback that calls next, or passes an error to failed.
func onSuccess(next func(), failed func(error)) func(error) {
	return func(err error) {
		if err != nil {
			failed(err)
			return
		}
		next()
	}
}
