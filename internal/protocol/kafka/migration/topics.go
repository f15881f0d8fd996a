package migration

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/links"
	"trine/internal/util/uptime"
)

// changesPerPut is the number of changes at which a Put for many topics is split.
const changesPerPut = 4000

const (
	missingProblem = "the topic was deleted on the source, or the link's user may no longer describe it; " +
		"its records are kept here"
	conflictProblem = "this cluster has its own topic with the same name, so the source's topic is not copied; " +
		"delete the local topic to copy it"
)

// sourceTopics are the selected topics of the source, by name.
type sourceTopics map[string]*kmsg.MetadataResponseTopic

// refresh reads the source's metadata, creates new topics and partitions, and assigns the partitions to fetchers.
func (r *runner) refresh(ctx context.Context) error {
	r.refreshing.Lock()
	defer r.refreshing.Unlock()
	if err := cmp.Or(r.ctx.Err(), r.storeDivergences(ctx)); err != nil {
		return err
	}
	m, err := r.source.metadata(ctx, nil)
	r.mu.Lock()
	if r.report.connected = err == nil; err == nil {
		r.report.contactAt = uptime.Now()
	}
	r.mu.Unlock()
	if err != nil {
		return err
	}
	selected := sourceTopics{}
	for i := range m.Topics {
		if t := &m.Topics[i]; t.Topic != nil && !t.IsInternal && r.selects(*t.Topic) {
			selected[*t.Topic] = t
		}
	}
	if !r.store.paused(r.link.Name) {
		err = r.copyTopics(ctx, selected)
	}
	r.assign(selected)
	r.position(ctx)
	err = cmp.Or(err, r.resolveOutOfRange(ctx))
	r.trim()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.refreshed = true
	for _, f := range r.fetchers {
		signal(f.wake)
	}
	return err
}

func (r *runner) selects(topic string) bool { return r.link.Selection.HasTopic(protocolName, topic) }

// copyTopics creates the topics and partitions that this cluster lacks, and records the problems of the others.
func (r *runner) copyTopics(ctx context.Context, selected sourceTopics) (err error) {
	problems := map[string]string{}
	for _, t := range r.store.topicsOf(r.link.Name, following, holding, aborting) {
		if problem := r.updateTopic(ctx, t, selected[t.name]); problem != nil {
			problems[t.name] = problem.Error()
		}
	}
	var added []string
	for name, described := range selected {
		_, local := r.Topics.Info(name)
		switch {
		case r.Covers(name):
		case local:
			problems[name] = conflictProblem
		case described.ErrorCode != 0 || len(described.Partitions) == 0:
			problems[name] = "the source has not finished creating the topic"
		default:
			added = append(added, name)
		}
	}
	if len(added) > 0 {
		slices.Sort(added)
		if err = r.createTopics(ctx, added, selected, problems); err != nil {
			for _, name := range added {
				problems[name] = cmp.Or(problems[name], err.Error())
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.topicProblems = problems
	return err
}

func (r *runner) updateTopic(ctx context.Context, t topicState, described *kmsg.MetadataResponseTopic) error {
	switch {
	case described == nil:
		return links.Errorf(core.NotExist, missingProblem)
	case described.ErrorCode != 0:
		return r.source.explain("describe the topic", kerr.ErrorForCode(described.ErrorCode))
	case recreated(t, described):
		t.Phase, t.Problem = stopped, "the topic was deleted and recreated on the source"
		return r.stopTopic(ctx, t)
	}
	changes, err := r.Topics.PlanFollowingUpdate(t.name, len(described.Partitions), nil)
	if len(changes) == 0 {
		return err
	}
	return r.put(ctx, append(changes, t.unchanged())...)
}

func recreated(t topicState, described *kmsg.MetadataResponseTopic) bool {
	var none [16]byte
	return described.TopicID != none && !bytes.Equal(t.SourceID, none[:]) && !bytes.Equal(t.SourceID, described.TopicID[:])
}

func (r *runner) stopTopic(ctx context.Context, t topicState) error {
	err := r.put(ctx, t.change())
	if err == nil {
		r.Log.Error("stopped copying topic", "link", r.link.Name, "topic", t.name, "reason", t.Problem)
		signal(r.aclsNeeded) // to remove the fence of a cutover
	}
	return err
}

// createTopics creates topics with the settings of the source, and adds those that it cannot create to problems.
func (r *runner) createTopics(ctx context.Context, names []string, selected sourceTopics, problems map[string]string) error {
	settings, err := r.describeSettings(ctx, names, problems)
	if err != nil {
		return err
	}
	nodes := 0
	for _, n := range r.Core.Cluster().Nodes() {
		if !n.Witness && !n.Removed {
			nodes++
		}
	}
	var changes []core.Change
	for _, name := range names {
		values, ok := settings[name]
		if !ok {
			continue
		}
		described := selected[name]
		replicas := len(described.Partitions[0].Replicas)
		if replicas > nodes {
			r.warn("replicas", fmt.Sprintf("some topics have fewer replicas than on the source, because this cluster "+
				"has too few nodes (%d)", nodes))
		}
		id, planned, err := r.Topics.PlanFollowingTopic(name, len(described.Partitions), min(replicas, nodes), values)
		if err != nil {
			problems[name] = "failed to create the topic: " + err.Error()
			continue
		}
		state := topicState{Phase: following, SourceID: described.TopicID[:], LocalID: id[:], link: r.link.Name, name: name,
			revision: core.NoRevision}
		if changes = append(append(changes, planned...), state.change()); len(changes) >= changesPerPut {
			if err := r.put(ctx, changes...); err != nil {
				return err
			}
			changes = nil
		}
	}
	if len(changes) > 0 {
		defer signal(r.aclsNeeded)
	}
	return r.put(ctx, changes...)
}

// assign adds each partition that is being copied to the fetcher for its leader.
func (r *runner) assign(selected sourceTopics) {
	infos := map[string]topics.Info{}
	for _, t := range r.store.topicsOf(r.link.Name, following, holding, aborting) {
		if described := selected[t.name]; described != nil && recreated(t, described) {
			delete(selected, t.name)
		}
		if info, ok := r.Topics.Info(t.name); ok {
			infos[t.name] = info
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.fetchers {
		clear(f.partitions)
	}
	maps.DeleteFunc(r.partitions, func(tp topicPartition, p *partition) bool {
		streams := infos[tp.topic].Streams
		return int(tp.index) >= len(streams) || streams[tp.index].ID != p.stream
	})
	for name, info := range infos {
		for i, s := range info.Streams {
			tp := topicPartition{name, int32(i)}
			if r.partitions[tp] == nil {
				r.partitions[tp] = &partition{topicPartition: tp, stream: s.ID, streamName: s.Name, roleRevision: s.RoleRevision,
					copied: -1, sourceEnd: -1, behindSince: uptime.Now()}
			}
			r.partitions[tp].parked = true
		}
		if described := selected[name]; described != nil && r.divergences[name] == "" {
			r.assignTopic(name, described)
		}
	}
}

func (r *runner) assignTopic(name string, described *kmsg.MetadataResponseTopic) {
	for _, d := range described.Partitions {
		p := r.partitions[topicPartition{name, d.Partition}]
		if p == nil {
			continue
		}
		if d.Leader < 0 {
			p.park("the partition has no leader on the source")
			continue
		}
		p.leader, p.leaderEpoch, p.parked = d.Leader, d.LeaderEpoch, false
		f := r.fetchers[p.leader]
		if f == nil {
			f = &fetcher{r: r, broker: p.leader, wake: make(chan struct{}, 1), partitions: map[topicPartition]*partition{},
				session: map[topicPartition]fetchPosition{}}
			r.fetchers[p.leader] = f
			r.tasks.Go(func() { f.run(r.ctx) })
		}
		f.partitions[p.topicPartition] = p
	}
}

// selectPartitions returns the partitions for which match, which runs with r.mu held, reports true.
func (r *runner) selectPartitions(match func(*partition) bool) (partitions []*partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.partitions {
		if match(p) {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func keysOf(partitions []*partition) []topicPartition {
	keys := make([]topicPartition, len(partitions))
	for i, p := range partitions {
		keys[i] = p.topicPartition
	}
	return keys
}
