package kafka

import (
	"cmp"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// Share groups have two parts on each node: where the node leads a partition, it delivers its records
// (f.shares); where it leads a partition of the topic sharesTopic, it keeps what others have settled (f.stores).
const sharesTopic = "__share_group_state"

func newStores(f *Front) *host.Hosts {
	return host.New(host.Config{Name: "share group state", Log: func() front.Log { return f.core.Log() },
		Self: f.self, Machine: func(int32) statemachine.Machine {
			return store.New(func(topic [16]byte) bool { return f.topics.getID(topic) != nil })
		},
		Refuse: func(any, error) any { return &store.Answer{Fault: store.Elsewhere} },
		Now:    f.cfg.Now, Later: f.cfg.Later, Logger: f.log})
}

func newShares(f *Front) *sharegroup.Shares {
	rules := f.cfg.Groups.Shares.WithDefaults()
	return sharegroup.New(sharegroup.Config{Self: f.self, Log: func() sharegroup.Log { return f.core.Log() },
		Store: f.askStore, Group: f.shareGroup, SessionsMax: rules.Sessions,
		Now: f.cfg.Now, Later: f.cfg.Later, Logger: f.log})
}

// shareGroup returns what a share group was told.
func (f *Front) shareGroup(name string) sharegroup.Group {
	s, broker := settings.ShareGroup(f.groupBook.Told(name)), f.cfg.Groups.Shares.WithDefaults()
	return sharegroup.Group{Lock: core.Time(cmp.Or(s.LockMs, broker.LockMs)) * core.Millisecond, Stable: s.Committed, NoRenewal: s.NoRenewal,
		Limits: inflight.Limits{Deliveries: cmp.Or(s.Deliveries, broker.Deliveries), InFlight: cmp.Or(s.InFlight, broker.InFlight)},
		Reset:  sharegroup.Reset{Earliest: s.Earliest, Ago: core.Stamp(s.AgoMs)}}
}

// groupSettingsChanged applies changed documents with the settings of groups.
func (f *Front) groupSettingsChanged(documents []core.Document) {
	f.complain(f.groupBook.Take(documents))
	for _, d := range documents {
		f.shares.Reconfigure(strings.TrimPrefix(d.Key, settings.GroupPrefix))
	}
}

// askStore asks whoever keeps what a share group has settled.
func (f *Front) askStore(q *store.Question, done func(store.Answer)) {
	elsewhere := func() { done(store.Answer{Fault: store.Elsewhere}) }
	t := f.topics.get(sharesTopic)
	if t == nil {
		f.core.Cluster().Sync(func(err error) {
			switch {
			case err != nil || f.topics.get(sharesTopic) != nil:
				elsewhere()
			case q.Op == store.Begin:
				f.makeOwnTopic(sharesTopic, func(error) { elsewhere() }) // the question is put again
			default:
				done(store.Answer{Fault: store.Missing})
			}
		})
		return
	}
	i := group.Partition(q.Key.String(), len(t.parts))
	if h := f.stores.Get(i); h != nil {
		h.Ask(storeEvent(q), func(a any) { done(*a.(*store.Answer)) })
		return
	}
	s := t.part(i).stream.Load()
	if s == nil {
		f.cfg.Later(0, elsewhere)
		return
	}
	f.core.Log().Ask(core.Question{Stream: s.ID, Body: q.Encode(), WaitMax: storeWait}, func(b []byte, err error) {
		var a store.Answer
		if err != nil || a.Decode(b) != nil {
			a = store.Answer{Fault: store.Elsewhere}
		}
		done(a)
	})
}

// storeWait is how long an answer may take before the question is put again.
const storeWait = 3 * core.Second

func storeEvent(q *store.Question) statemachine.Event {
	return statemachine.Event{Key: q.Key.String(), What: q}
}

// answerStore answers the questions of other nodes.
func (f *Front) answerStore(s *core.Stream, body []byte, done func([]byte, error)) {
	var q store.Question
	if err := q.Decode(body); err != nil {
		done(nil, err)
		return
	}
	_, i, _ := splitStream(s.Name)
	h := f.stores.Get(i)
	if h == nil {
		done((&store.Answer{Fault: store.Elsewhere}).Encode(), nil)
		return
	}
	h.Ask(storeEvent(&q), func(a any) { done(a.(*store.Answer).Encode(), nil) })
}
