package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/impact"
	"trine/internal/service/limits"
	"trine/internal/service/operation"
)

// The sections of the definitions.
const (
	topicSection  = "kafka_topics"
	groupSection  = "kafka_groups"
	quotaSection  = "kafka_quotas"
	brokerSection = "kafka_broker_settings" // the dynamic settings of all brokers
)

type topicEntry struct {
	Name       string               `json:"name" required:"true"`
	Partitions *int                 `json:"partitions,omitempty" minimum:"1"`
	Replicas   *int                 `json:"replicas,omitempty" minimum:"1" maximum:"7"`
	Settings   definitions.Settings `json:"settings,omitempty"`
}

type groupEntry struct {
	Name     string               `json:"name" required:"true"`
	Settings definitions.Settings `json:"settings,omitempty"`
}

// Definitions implements definitions.Provider.
type Definitions struct{ *Operations }

// Sections implements definitions.Provider.
func (d Definitions) Sections() []string {
	return []string{topicSection, groupSection, quotaSection, brokerSection}
}

func isDefined(t *topics.Topic) bool { return !t.Internal() && t.Shared == nil }

// Export omits a replication factor that follows the cluster's default, so that it suits clusters of any size.
func (d Definitions) Export(context.Context, definitions.Request) (map[string]any, error) {
	sections := map[string]any{}
	var entries []topicEntry
	for _, t := range d.Topics.All() {
		if isDefined(t) {
			entry := topicEntry{Name: t.Name, Partitions: new(len(t.Partitions)), Settings: t.Settings.Written}
			if factor, explicit := t.ReplicationFactor(); explicit {
				entry.Replicas = &factor
			}
			entries = append(entries, entry)
			sections[topicSection] = entries
		}
	}
	var groups []groupEntry
	for _, name := range d.GroupSettings.Names() {
		groups = append(groups, groupEntry{name, d.GroupSettings.Told(name)})
		sections[groupSection] = groups
	}
	if quotas := d.Quotas.All(); len(quotas) > 0 {
		sections[quotaSection] = quotas
	}
	if defaults := d.Topics.Defaults().All; len(defaults) > 0 {
		sections[brokerSection] = defaults
	}
	return sections, nil
}

// Plan changes the broker settings last, so that a shorter default retention never applies to a topic that overrides it.
func (d Definitions) Plan(ctx context.Context, r definitions.Request) (steps operation.Steps, _ error) {
	for _, plan := range []func(definitions.Request, *operation.Steps) ([]*impact.Item, error){d.topics, d.groups, d.quotas, d.brokers} {
		items, err := plan(r, &steps)
		if err != nil {
			return steps, err
		}
		steps.Include(impact.Steps(ctx, d.Node.Core, items...))
	}
	return steps, nil
}

func replaceWith(s definitions.Settings) topics.Edit {
	return func(map[string]string) (map[string]string, error) { return maps.Clone(s), nil }
}

func (d Definitions) topics(r definitions.Request, steps *operation.Steps) (items []*impact.Item, _ error) {
	created := map[string]string{} // by normalized name
	names, err := definitions.EachNamed(r, topicSection, func(e *topicEntry) string { return e.Name }, func(e *topicEntry) (err error) {
		var item *impact.Item
		if t := d.Topics.Get(e.Name); t != nil {
			if factor, _ := t.ReplicationFactor(); e.Replicas != nil && *e.Replicas < factor {
				e.Replicas = new(max(*e.Replicas, min(factor, d.Topics.MinReplicas()))) // as when it was created
			}
			item, err = d.alteration(t, e.Partitions, e.Replicas, replaceWith(e.Settings))
		} else if other := created[topics.NormalizedName(e.Name)]; other != "" {
			err = &core.Error{Op: "create topic", Name: e.Name, Kind: core.Invalid, Detail: fmt.Sprintf("it differs from %q only in '.' and '_'", other)}
		} else {
			created[topics.NormalizedName(e.Name)] = e.Name
			item, _, err = d.creation(e.Name, e.Partitions, e.Replicas, replaceWith(e.Settings))
		}
		items = append(items, item)
		return err
	})
	if err == nil {
		err = limits.CheckDefinitions(r, d.Node.Core, items)
	}
	if err == nil && r.Prunes(topicSection) {
		for _, t := range d.Topics.All() {
			if isDefined(t) && !names[t.Name] {
				steps.Warn("Kafka topic %q is not in the definitions, but is kept because it can store messages", t.Name)
			}
		}
	}
	return items, err
}

// settingsItem returns the change of a group's or broker's settings, which plan validates.
func (d Definitions) settingsItem(kind, name string, from, to map[string]string, plan func() ([]core.Change, error)) ([]*impact.Item, error) {
	if maps.Equal(from, to) {
		return nil, nil
	}
	item := newItem(operation.Update, kind, name, func(tx *front.Tx) error {
		changes, err := plan()
		tx.Apply(changes...)
		return err
	})
	recordSettings(item, from, to)
	return []*impact.Item{item}, item.Preview(d.Node.Cluster())
}

func (d Definitions) groups(r definitions.Request, steps *operation.Steps) (items []*impact.Item, _ error) {
	names, err := definitions.EachNamed(r, groupSection, func(e *groupEntry) string { return e.Name }, func(e *groupEntry) error {
		changed, err := d.settingsItem("group", e.Name, d.GroupSettings.Told(e.Name), e.Settings, func() ([]core.Change, error) {
			return d.GroupSettings.Plan(e.Name, replaceWith(e.Settings), d.GroupDefaults)
		})
		items = append(items, changed...)
		return err
	})
	for _, name := range d.GroupSettings.Names() {
		if r.Prunes(groupSection) && !names[name] {
			steps.Warn("Kafka group %q is not in the definitions, but keeps its settings; to reset them, list it without settings", name)
		}
	}
	return items, err
}

func (d Definitions) brokers(r definitions.Request, _ *operation.Steps) ([]*impact.Item, error) {
	text := r.Sections[brokerSection]
	if text == nil {
		return nil, nil
	}
	var wanted definitions.Settings
	if err := httpjson.Decode(bytes.NewReader(text), &wanted); err != nil {
		return nil, fmt.Errorf("%s: %w", brokerSection, err)
	}
	items, err := d.settingsItem("broker", "", d.Topics.Defaults().All, wanted, func() ([]core.Change, error) {
		return d.Topics.PlanBrokerConfigs("", replaceWith(wanted))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", brokerSection, err)
	}
	for _, item := range items {
		item.Text = "Update the settings of all Kafka brokers"
	}
	return items, nil
}

func (d Definitions) quotas(r definitions.Request, _ *operation.Steps) (items []*impact.Item, _ error) {
	all, current := d.Quotas.All(), map[string]map[string]string{}
	for _, q := range all {
		current[q.Name()] = limitsOf(&q)
	}
	replace := func(q *quota.Quota) error {
		item, err := d.replaceQuota(q, current[q.Name()])
		items = append(items, item)
		return err
	}
	names, err := definitions.EachNamed(r, quotaSection, (*quota.Quota).Name, replace)
	for _, q := range all {
		if err == nil && r.Prunes(quotaSection) && !names[q.Name()] {
			err = replace(&quota.Quota{Entity: q.Entity})
		}
	}
	return items, err
}

func limitsOf(q *quota.Quota) map[string]string {
	limits := map[string]string{}
	for kind, value := range q.Limits {
		limits[kind] = strconv.FormatFloat(value, 'f', -1, 64)
	}
	return limits
}
