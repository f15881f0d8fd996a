package httpapi

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// Description lists all settings of a topic, sorted by name.
type Description struct {
	Name     string            `json:"name"`
	Settings []monitor.Setting `json:"settings"`
}

// Describe returns the settings of a topic.
func (o *Operations) Describe(name string) (*Description, error) {
	t, err := o.find(name)
	if err != nil {
		return nil, err
	}
	d := &Description{Name: name}
	for _, config := range o.Topics.Configs(t, settings.Asked{Synonyms: true, Texts: true}) {
		d.Settings = append(d.Settings, settingOf(&config))
	}
	d.warnAboutMinInSync(o.Node.Core.Streams().List(topics.StreamPrefix + name + "/"))
	return d, nil
}

// settingOf converts a topic setting. Its default is the value that applies without the topic's override.
func settingOf(c *settings.Config) monitor.Setting {
	known := settings.FindTopic(c.Name)
	s := monitor.Setting{Name: c.Name, Default: known.Default(), Description: *c.Documentation,
		Overridden: c.Source == kmsg.ConfigSourceDynamicTopicConfig, NoEffect: !known.HasEffect()}
	if c.Value != nil {
		s.Value = *c.Value
	} else {
		s.Warning = fmt.Sprintf("the value of %s is too long to show; set a shorter one, or remove it", c.Name)
	}
	for _, synonym := range c.ConfigSynonyms {
		if synonym.Source != kmsg.ConfigSourceDynamicTopicConfig && synonym.Value != nil {
			s.Default = *synonym.Value
			break
		}
	}
	return s
}

// warnAboutMinInSync marks a min.insync.replicas that exceeds the replication factor. As in Kafka, such a value is
// accepted, and the replication factor applies instead. It also marks a value that a partition does not enforce, because
// of an operator's choice or because its new replicas are catching up.
func (d *Description) warnAboutMinInSync(partitions []*core.Stream) {
	i := slices.IndexFunc(d.Settings, func(s monitor.Setting) bool { return s.Name == settings.MinInSync })
	if i < 0 || len(partitions) == 0 {
		return
	}
	s := &d.Settings[i]
	fewest := slices.MinFunc(partitions, func(a, b *core.Stream) int { return a.Policy.Copies - b.Policy.Copies }).Policy.Copies
	n, _ := strconv.Atoi(s.Value)
	weak := slices.IndexFunc(partitions, func(p *core.Stream) bool {
		return !p.Policy.Raft() && max(p.Policy.MinInSync, 1) < min(n, p.Policy.Copies)
	})
	switch {
	case weak >= 0 && reconcile.InInterimMode(partitions[weak]):
		s.Warning = fmt.Sprintf("%s is %d, but it applies only when the new replicas have caught up (see trine status)", s.Name, n)
	case weak >= 0 && s.Overridden || weak >= 0 && n < fewest:
		p := partitions[weak]
		s.Warning = fmt.Sprintf("%s is %d, but writes to %s require only %d; to apply it, run trine stream alter %[3]s --mode default",
			s.Name, n, p.Name, max(p.Policy.MinInSync, 1))
	case n > fewest:
		s.Warning = fmt.Sprintf("%s is %d, but writes require only %d because that is the replication factor", s.Name, n, fewest)
	}
}
