package topictree

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/protocol/rabbitmq/mqtttopic"
)

func keys(levels ...string) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom(levels), 1, 4).Draw(t, "levels"), "/")
	})
}

var (
	topics  = keys("a", "b", "", "$s").Filter(mqtttopic.ValidTopic)
	filters = keys("a", "b", "", "$s", "+", "#").Filter(mqtttopic.ValidFilter)
)

// fill adds and deletes random keys, and returns those that remain.
func fill(t *rapid.T, tree *Tree[string], keys *rapid.Generator[string]) []string {
	all := rapid.SliceOfDistinct(keys, rapid.ID).Draw(t, "added")
	for _, key := range all {
		tree.Put(key, key)
	}
	for _, key := range rapid.SliceOf(keys).Draw(t, "deleted") {
		tree.Delete(key)
		all = slices.DeleteFunc(all, func(k string) bool { return k == key })
	}
	if tree.Len() != len(all) {
		t.Fatalf("Len is %d, want %d", tree.Len(), len(all))
	}
	slices.Sort(all)
	return all
}

func expect(t *rapid.T, search func(string, func(string)), key string, all []string, matches func(string) bool) {
	var got []string
	search(key, func(v string) { got = append(got, v) })
	slices.Sort(got)
	if want := slices.DeleteFunc(all, func(k string) bool { return !matches(k) }); !slices.Equal(got, want) {
		t.Fatalf("%q matches %q, want %q", key, got, want)
	}
}

func TestMatchTopicAgreesWithTheCodec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tree Tree[string]
		all, topic := fill(t, &tree, filters), topics.Draw(t, "topic")
		expect(t, tree.MatchTopic, topic, all, func(filter string) bool { return mqtttopic.Match(filter, topic) })
	})
}

func TestMatchFilterAgreesWithTheCodec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tree Tree[string]
		all, filter := fill(t, &tree, topics), filters.Draw(t, "filter")
		expect(t, tree.MatchFilter, filter, all, func(topic string) bool { return mqtttopic.Match(filter, topic) })
	})
}

func TestDeleteFreesAllNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tree Tree[string]
		for _, key := range fill(t, &tree, filters) {
			if v, ok := tree.Get(key); !ok || v != key {
				t.Fatalf("Get(%q) = %q, %v", key, v, ok)
			}
			tree.Delete(key)
		}
		if tree.root.only != nil || tree.root.children != nil {
			t.Fatal("the empty tree has nodes")
		}
	})
}

func TestTooDeep(t *testing.T) {
	if deepest := strings.Repeat("/", LevelsMax-1); TooDeep(deepest) || !TooDeep(deepest+"/") {
		t.Errorf("the limit is not %d levels", LevelsMax)
	}
}
