package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
)

// newGroups hosts the groups of the offsets topic's partitions that this node leads.
func newGroups(f *Front) *host.Hosts {
	return host.New(host.Config{Name: "groups", Log: func() front.Log { return f.core.Log() }, Self: f.self,
		Machine: func(int32) statemachine.Machine { return group.New(f.groupRules()) },
		Refuse: func(question any, why error) any {
			q, is := question.(group.Request)
			if !is || core.KindOf(why) == core.NotBegun {
				return why
			}
			return refusal(q.Request, coordinatorCode(kmsg.Key(q.Request.Key()), why))
		},
		Ask: f.askedByGroup, Now: f.cfg.Now, Later: f.cfg.Later, Logger: f.log})
}

// producerFenced reports whether a write was refused because its producer has a newer epoch. An error about the
// leader's epoch carries that epoch.
func producerFenced(why error) bool {
	var e *core.Error
	return errors.As(why, &e) && e.Kind == core.Fenced && e.Epoch == 0
}

// coordinatorCode returns the code for a request that a group's coordinator could not complete.
func coordinatorCode(key kmsg.Key, why error) int16 {
	switch {
	case errors.Is(why, host.ErrLoading):
		return errcode.CoordinatorLoadInProgress
	case errors.Is(why, host.ErrElsewhere):
		return errcode.NotCoordinator
	case key == kmsg.TxnOffsetCommit && producerFenced(why):
		return errcode.InvalidProducerEpoch
	case key == kmsg.TxnOffsetCommit, key == kmsg.OffsetCommit:
		return group.CommitCode(why)
	}
	return group.Code(why)
}

// groupsForget tells all groups that a topic was deleted.
func (f *Front) groupsForget(topic string) {
	for _, c := range f.groups.All() {
		c.Tell(statemachine.Event{What: group.TopicGone(topic), Early: true})
	}
}

// coordinator returns who coordinates a group here, or the code that says why nobody does.
func (f *Front) coordinator(name string) (*host.Leader, int16) {
	t := f.topics.get(offsetsTopic)
	if t == nil {
		return nil, errcode.NotCoordinator
	}
	if c := f.groups.Get(group.Partition(name, len(t.parts))); c != nil {
		return c, errcode.None
	}
	return nil, errcode.NotCoordinator
}

// askCoordinator asks about a group; answer is called once, under no lock.
func askCoordinator(c *host.Leader, name string, q group.Request, answer func(kmsg.Response)) {
	c.Ask(q.Event(name), func(a any) { answer(a.(kmsg.Response)) })
}
