package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/settings"
)

const topicsPerDescribe = 500

// describeSettings returns the settings that topics should have here. It adds the topics that the source does not
// describe to problems.
func (r *runner) describeSettings(ctx context.Context, names []string, problems map[string]string) (
	map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	for chunk := range slices.Chunk(names, topicsPerDescribe) {
		q := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range chunk {
			q.Resources = append(q.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		response, err := request[*kmsg.DescribeConfigsResponse](ctx, r.source, "describe topic settings", q)
		if err != nil {
			return nil, err
		}
		for _, t := range response.Resources {
			if t.ErrorCode != 0 {
				problems[t.ResourceName] = r.source.explain("describe the topic's settings", kerr.ErrorForCode(t.ErrorCode)).Error()
				continue
			}
			values, warnings := convertSettings(r.Topics.Defaults(), t.ResourceName, t.Configs)
			all[t.ResourceName] = values
			r.warn("settings/"+t.ResourceName, warnings...)
		}
	}
	return all, nil
}

// convertSettings returns the settings that make a topic behave as on the source: those that are set on the topic, and
// those of the source's defaults that differ from this cluster's. The latter include the retention time.
func convertSettings(broker *settings.Broker, topic string, configs []kmsg.DescribeConfigsResponseResourceConfig) (
	values map[string]string, warnings []string) {
	values = map[string]string{}
	for _, c := range configs {
		if c.Value == nil || strings.HasSuffix(c.Name, ".replication.throttled.replicas") { // these refer to brokers
			continue
		}
		if c.Source != kmsg.ConfigSourceDynamicTopicConfig && !overridesDefault(broker, c.Name, *c.Value, c.Source) {
			continue
		}
		one := map[string]string{c.Name: *c.Value}
		if _, err := broker.Topic(one); err != nil {
			warnings = append(warnings, fmt.Sprintf("topic %q: the setting %s=%.100s was not copied: %v", topic, c.Name, *c.Value, err))
			continue
		}
		values[c.Name] = *c.Value
	}
	t, _ := broker.Topic(values) // each value was checked
	if err := broker.CheckTiering(&t, broker.Defaults()); err != nil {
		delete(values, settings.RemoteStorage)
		warnings = append(warnings, fmt.Sprintf("topic %q: the setting %s=true was not copied, so the disks must hold "+
			"the topic's whole history: %v", topic, settings.RemoteStorage, err))
	}
	return values, warnings
}

// overridesDefault reports whether a default of the source must be set on a topic here.
func overridesDefault(broker *settings.Broker, name, value string, source kmsg.ConfigSource) bool {
	s := settings.FindTopic(name)
	if s == nil {
		return false
	}
	if settings.IsFlush(name) { // only a choice replaces this cluster's flush policy
		return source != kmsg.ConfigSourceDefaultConfig
	}
	local, _ := s.Value(nil, broker)
	if name == "min.insync.replicas" { // keep the safer default
		theirs, _ := strconv.Atoi(value)
		ours, _ := strconv.Atoi(local)
		return theirs > ours
	}
	return value != local
}

// copySettings applies changed settings to the topics that still follow. The caller holds r.commands.
func (r *runner) copySettings(ctx context.Context) error {
	if r.store.paused(r.link.Name) {
		return nil
	}
	problems := map[string]string{}
	all, err := r.describeSettings(ctx, namesOf(r.store.topicsOf(r.link.Name, following)), problems)
	for name, problem := range problems {
		r.warn("settings/"+name, fmt.Sprintf("topic %q: %s", name, problem))
	}
	for name, values := range all {
		changes, planErr := r.Topics.PlanFollowingUpdate(name, 0, values)
		if failure := cmp.Or(planErr, r.put(ctx, changes...)); failure != nil {
			err = fmt.Errorf("failed to change the settings of topic %q: %w", name, failure)
		}
	}
	return err
}

func namesOf(topics []topicState) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.name
	}
	return names
}
