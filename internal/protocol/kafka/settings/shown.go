package settings

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

// Config is a setting as clients are shown it.
type Config = kmsg.DescribeConfigsResponseResourceConfig

// Asked says what a client wants to see of settings.
type Asked struct {
	Names    []string // of which; none: of all
	Synonyms bool     // where else each has a value
	Texts    bool     // what each does
}

// has says whether a client wants to see a setting.
func (a *Asked) has(name string) bool { return len(a.Names) == 0 || slices.Contains(a.Names, name) }

// ShowTopic gives the settings of a topic that was told written.
func (b *Broker) ShowTopic(written map[string]string, a Asked) []Config {
	var out []Config
	for i := range Topics {
		s := &Topics[i]
		if !a.has(s.Name) {
			continue
		}
		value, from := s.Value(written, b)
		out = append(out, a.show(s.Name, value, from, s.kind))
		if a.Synonyms {
			out[len(out)-1].ConfigSynonyms = showSynonyms(s.Synonyms(written, b))
		}
	}
	return out
}

// Show gives the settings of the broker, or with all only what every broker was told
// while it ran.
func (b *Broker) Show(all bool, a Asked) []Config {
	var out []Config
	for i := range Brokers {
		s := &Brokers[i]
		told := b.withFlushDefault(b.Synonyms(s.Name), nil)
		if all {
			told = slices.DeleteFunc(told, func(v Value) bool { return v.Source != OfCluster })
		}
		if !a.has(s.Name) || len(told) == 0 && (all || s.Scope == ForEach) {
			continue
		}
		one := a.show(s.Name, "", OfDefault, s.kind)
		if len(told) > 0 {
			one = a.show(s.Name, told[0].Value, told[0].Source, s.kind)
		} else {
			one.Value = nil
		}
		one.ReadOnly = s.Scope == Fixed
		if a.Synonyms {
			one.ConfigSynonyms = showSynonyms(told)
		}
		out = append(out, one)
	}
	return out
}

// Created gives all settings of a new topic.
func (b *Broker) Created(written map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	var out []kmsg.CreateTopicsResponseTopicConfig
	for i := range Topics {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		value, from := Topics[i].Value(written, b)
		c.Name, c.Value, c.Source = Topics[i].Name, encodable(value), int8(from)
		out = append(out, c)
	}
	return out
}

// valueBytesMax is the size of the longest string that a response can contain.
const valueBytesMax = math.MaxInt16

// encodable returns a value for a response, or nil if it is too long. Stored settings can have such a value, and it
// must not keep clients from reading the others.
func encodable(value string) *string {
	if len(value) > valueBytesMax {
		return nil
	}
	return &value
}

func (a *Asked) show(name, value string, from Source, kind Kind) Config {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Value, c.Source, c.ConfigType = name, encodable(value), kmsg.ConfigSource(from), kmsg.ConfigType(kind)
	c.IsDefault = from == OfDefault
	if a.Texts {
		text := Text(name)
		c.Documentation = &text
	}
	return c
}

func showSynonyms(all []Value) []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym {
	var out []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	for i := range all {
		s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		s.Name, s.Value, s.Source = all[i].Name, encodable(all[i].Value), kmsg.ConfigSource(all[i].Source)
		out = append(out, s)
	}
	return out
}

// Resources names what has settings: of the types asked for, or of all.
func Resources(q *kmsg.ListConfigResourcesRequest, topics, brokers, groups []string) *kmsg.ListConfigResourcesResponse {
	a := q.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	has := map[kmsg.ConfigResourceType][]string{kmsg.ConfigResourceTypeTopic: topics,
		kmsg.ConfigResourceTypeBroker: brokers, kmsg.ConfigResourceTypeBrokerLogger: brokers,
		kmsg.ConfigResourceTypeClientMetrics: nil, kmsg.ConfigResourceTypeGroupConfig: groups}
	kinds := q.ResourceTypes
	if len(kinds) == 0 {
		for kind := range has {
			kinds = append(kinds, int8(kind))
		}
		slices.Sort(kinds)
	}
	if q.Version == 0 {
		kinds = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	}
	for _, kind := range kinds {
		names, known := has[kmsg.ConfigResourceType(kind)]
		if !known {
			a.ErrorCode, a.ConfigResources = errcode.UnsupportedVersion, nil
			return a
		}
		for _, name := range names {
			x := kmsg.NewListConfigResourcesResponseConfigResource()
			x.Name, x.Type = name, kind
			a.ConfigResources = append(a.ConfigResources, x)
		}
	}
	return a
}
