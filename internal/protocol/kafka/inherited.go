package kafka

import (
	"bytes"
	"encoding/json"
	"maps"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

// A partition's stream stores its retention and replication rules, including those that its topic inherits from the
// node's configuration. Each node therefore records the topic defaults that it was started with. When it starts with
// different ones, it applies the difference to existing topics. A node without a record changes nothing, so neither
// an upgrade nor a restore shortens the retention of a topic.
const (
	startedPrefix = "kafka/started/"
	inheritRetry  = core.Second
)

// applyStartedDefaults updates existing topics for this node's configuration, and retries until that succeeds.
func (f *Front) applyStartedDefaults() {
	finish := func(err error) {
		if err != nil && core.KindOf(err) != core.Shut {
			f.log.Debug("failed to apply topic defaults; retrying", "err", err)
			f.cfg.Later(f.cfg.Now().Mono+inheritRetry, f.applyStartedDefaults)
		}
	}
	f.core.Cluster().Sync(func(err error) {
		if err != nil {
			finish(err)
			return
		}
		f.cfg.Later(f.cfg.Now().Mono, func() { // not on the node's loop: there may be many topics
			changes, previous := f.planStartedDefaults()
			if len(changes) == 0 {
				return
			}
			f.core.Cluster().Put(changes, func(_ core.Revision, err error) {
				if err == nil && len(changes) > 1 {
					f.log.Warn("topic defaults changed since the last start; updated existing topics",
						"before", string(previous), "now", string(changes[0].Value), "partitions", len(changes)-1)
				}
				finish(err)
			})
		})
	})
}

// planStartedDefaults returns the new record of this node's topic defaults, followed by the changes to streams, and
// the record that it replaces. It returns nothing if the record is current.
func (f *Front) planStartedDefaults() (changes []core.Change, replaced []byte) {
	now := f.brokers.Now()
	defaults := maps.Clone(now.Started)
	maps.DeleteFunc(defaults, func(name, _ string) bool { return !f.cfg.Topics.Has(name) && name != settings.MinInSync })
	record := core.Change{Key: startedPrefix + strconv.Itoa(int(f.self())), Expect: core.NoRevision}
	record.Value, _ = json.Marshal(defaults) // a map of strings cannot fail
	old, recorded := f.core.Cluster().Get(record.Key)
	if !recorded {
		return []core.Change{record}, nil
	}
	if bytes.Equal(old.Value, record.Value) {
		return nil, nil
	}
	record.Expect = old.Revision
	changes = []core.Change{record}
	var previous map[string]string
	var before *settings.Broker
	err := json.Unmarshal(old.Value, &previous)
	if err == nil {
		before, err = settings.NewBroker(now.Own, now.All, previous)
	}
	if err != nil {
		f.log.Error("failed to decode previous topic defaults; existing topics are not updated", "key", record.Key, "err", err)
		return changes, old.Value
	}
	for _, t := range f.topics.all() {
		was := *t
		if was.settings, err = before.Topic(t.settings.Written); err == nil {
			changes = append(changes, was.conform(&t.settings)...)
		}
	}
	return changes, old.Value
}
