package settings

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"trine/internal/core"
)

// listedWithoutEffect returns the settings in the manual's section of that name.
func listedWithoutEffect(t *testing.T) map[string]bool {
	page, err := os.ReadFile("../../../../docs/kafka/COMPATIBILITY.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Settings without effect")
	section, _, _ = strings.Cut(section, "\n## ")
	listed := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\|[^|]*\|`).FindAllString(section, -1) {
		for _, name := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row, -1) {
			listed[name[1]] = true
		}
	}
	return listed
}

// changesTopic reports whether some value of a setting changes how a topic behaves, or is refused.
func changesTopic(t *testing.T, name string, topicWith func(map[string]string) (Topic, error), r rule) bool {
	base, err := topicWith(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range append([]string{"1", "2", "5", "2000000", "true", "0:1"}, r.oneOf...) {
		if _, err := r.parse(name, value); err != nil {
			continue
		}
		got, err := topicWith(map[string]string{name: value})
		if got.Written = nil; err != nil || !reflect.DeepEqual(got, base) {
			return true
		}
	}
	return false
}

func TestEveryAcceptedSettingIsImplementedOrListedInTheManual(t *testing.T) {
	listed := listedWithoutEffect(t)
	check := func(name string, implemented bool) {
		if implemented == listed[name] {
			t.Errorf("%s: implemented = %v, listed without effect in docs/kafka/COMPATIBILITY.md = %v", name, implemented, listed[name])
		}
		if implemented == strings.Contains(Text(name), "has no effect") {
			t.Errorf("%s: implemented = %v, but its description is %q", name, implemented, Text(name))
		}
	}
	plain, err := NewBroker(nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range Topics {
		check(s.Name, changesTopic(t, s.Name, plain.Topic, s.rule))
	}
	startedWith := func(values map[string]string) (Topic, error) {
		b, err := NewBroker(nil, nil, TopicDefaults(values).Shown())
		if err != nil {
			t.Fatal(err)
		}
		return b.Topic(nil)
	}
	readByFront := map[string]bool{AutoCreate: true, Partitions: true, Copies: true, LeaderRate: true, FollowerRate: true,
		ProducerExpiration: true, VerifyPartitions: true}
	for _, s := range Brokers {
		// The other read-only settings are accepted only by packages that have a field for each.
		if s.Scope != Fixed || (TopicDefaults{}).Has(s.Name) {
			check(s.Name, readByFront[s.Name] || changesTopic(t, s.Name, startedWith, s.rule))
		}
	}
	for _, s := range groups {
		check(s.name, !strings.HasPrefix(s.name, "streams."))
	}
}

func TestFlushAndCompactionLimitsBecomeLocalRules(t *testing.T) {
	b, err := NewBroker(nil, map[string]string{"log.flush.interval.messages": "1000"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		written map[string]string
		want    core.LocalRules
	}{
		{nil, core.LocalRules{FlushRecords: 1000}},
		{map[string]string{"flush.ms": "0"}, core.LocalRules{FlushMs: 1, FlushRecords: 1}},
		{map[string]string{"flush.ms": "500", "flush.messages": forever, "max.compaction.lag.ms": "3000"},
			core.LocalRules{FlushMs: 500, MaxCompactionLagMs: 3000}},
	} {
		if got, err := b.Topic(c.written); err != nil || got.Local != c.want {
			t.Errorf("%v: got %+v, %v; want %+v", c.written, got.Local, err, c.want)
		}
	}
}
