package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// id makes topic ids whose order is not that of the topics.
func id(t int) [16]byte { return [16]byte{byte(7 * (t + 1) % 11), byte(t)} }

func topicsOf(sizes ...int32) (all []Topic) {
	for i, n := range sizes {
		all = append(all, Topic{ID: id(i), Partitions: n})
	}
	return all
}

// shown writes what members have, topics as letters in their order: a012 b01 | a345 b23.
func shown(topics []Topic, sets []Set) string {
	var out []string
	for _, s := range sets {
		var one []string
		for i, t := range topics {
			if ps := s.Of(t.ID); len(ps) > 0 {
				one = append(one, string(rune('a'+i))+strings.Trim(strings.ReplaceAll(fmt.Sprint(ps), " ", ""), "[]"))
			}
		}
		out = append(out, strings.Join(one, " "))
	}
	return strings.Join(out, " | ")
}

func TestRangeAssignsExactlyAsKafkaDoes(t *testing.T) {
	topics := topicsOf(6, 4)
	both := []int{0, 1}
	for _, c := range []struct {
		members []Member
		want    string
	}{
		{[]Member{{ID: "m1", Topics: both}, {ID: "m2", Topics: both}}, "a012 b01 | a345 b23"},
		{[]Member{{ID: "m1", Topics: both}, {ID: "m2", Topics: both}, {ID: "m3", Topics: both}}, "a01 b01 | a23 b2 | a45 b3"},
		{[]Member{{ID: "m1", Topics: both}, {ID: "m2", Topics: both}, {ID: "m3", Topics: both}, {ID: "m4", Topics: both}},
			"a01 b0 | a23 b1 | a4 b2 | a5 b3"},
		{[]Member{{ID: "m1", Topics: []int{0}}, {ID: "m2", Topics: both}, {ID: "m3", Topics: []int{1}}}, "a012 | a345 b01 | b23"},
		{[]Member{{ID: "m1", Topics: both}, {ID: "m2", Topics: both, Instance: "z"}, {ID: "m3", Topics: both, Instance: "x"}},
			"a45 b3 | a23 b2 | a01 b01"}, // static members come first, by their instance ids
		{nil, ""},
	} {
		if got := shown(topics, Range(topics, c.members)); got != c.want {
			t.Errorf("%d members got %s, Kafka assigns %s", len(c.members), got, c.want)
		}
	}
}

func TestUniformIsEvenAndMovesLittle(t *testing.T) {
	topics := topicsOf(6, 4)
	both := []int{0, 1}
	first := Uniform(topics, []Member{{ID: "m1", Topics: both}, {ID: "m2", Topics: both}})
	if got := shown(topics, first); got != "a01234 | a5 b0123" {
		t.Errorf("two members got %s", got)
	}
	third := Uniform(topics, []Member{{ID: "m3", Topics: both}, {ID: "m1", Topics: both, Has: first[0]}, {ID: "m2", Topics: both, Has: first[1]}})
	if got := shown(topics, third); got != "a4 b23 | a0123 | a5 b01" {
		t.Errorf("with a third member they got %s", got)
	}
	uneven := Uniform(topics, []Member{{ID: "m1", Topics: []int{0}}, {ID: "m2", Topics: both}, {ID: "m3", Topics: []int{1}}})
	if got := sizes(uneven); !slices.Equal(got, []int{3, 3, 4}) {
		t.Errorf("members with different subscriptions got %s", shown(topics, uneven))
	}
}

func sizes(sets []Set) (out []int) {
	for _, s := range sets {
		out = append(out, s.Len())
	}
	slices.Sort(out)
	return out
}

// world is a random group.
func world(r *rand.Rand, sameTopics bool) ([]Topic, []Member) {
	var topics []Topic
	for i := range 1 + r.IntN(3) {
		topics = append(topics, Topic{ID: id(i), Partitions: int32(r.IntN(4))})
	}
	some := func() (ts []int) {
		for t := range topics {
			if r.IntN(3) > 0 {
				ts = append(ts, t)
			}
		}
		return ts
	}
	all := some()
	var members []Member
	for i := range 1 + r.IntN(4) {
		m := Member{ID: fmt.Sprint("m", i), Topics: all}
		if !sameTopics {
			m.Topics = some()
		}
		var had []TopicPartitions // perhaps of topics that are gone, or of another member
		for range r.IntN(7) {
			had = append(had, TopicPartitions{Topic: id(r.IntN(4)), Partitions: []int32{int32(r.IntN(5))}})
		}
		m.Has = SetOf(had)
		members = append(members, m)
	}
	return topics, members
}

// valid checks that members have only what they subscribe to, and that each partition with subscribers is
// with one, or with at least one where members share.
func valid(topics []Topic, members []Member, sets []Set, shared bool) string {
	for t, topic := range topics {
		for p := range topic.Partitions {
			owners, subs := 0, 0
			for m := range members {
				has, wants := sets[m].Has(topic.ID, p), slices.Contains(members[m].Topics, t)
				if has && !wants {
					return fmt.Sprintf("%s has %c%d and does not want it", members[m].ID, 'a'+t, p)
				}
				if has {
					owners++
				}
				if wants {
					subs++
				}
			}
			if subs > 0 && owners == 0 || owners > 1 && !shared {
				return fmt.Sprintf("%c%d has %d owners", 'a'+t, p, owners)
			}
		}
	}
	return ""
}

// best tries every assignment and returns the evenest sizes, largest first, and the least that moves with them.
// Moved is what its owner keeps subscribing to and does not keep.
func best(topics []Topic, members []Member) (sizes []int, moves int) {
	type place struct {
		t int
		p int32
	}
	var all []place
	for t := range topics {
		for p := range topics[t].Partitions {
			all = append(all, place{t, p})
		}
	}
	load := make([]int, len(members))
	moves = -1
	var try func(i, moved int)
	try = func(i, moved int) {
		if i == len(all) {
			now := slices.Sorted(slices.Values(load))
			slices.Reverse(now)
			if c := slices.Compare(now, sizes); moves < 0 || c < 0 || c == 0 && moved < moves {
				sizes, moves = now, moved
			}
			return
		}
		owner := ownerOf(topics, members, all[i].t, all[i].p)
		subscribed := false
		for m := range members {
			if slices.Contains(members[m].Topics, all[i].t) {
				subscribed = true
				load[m]++
				if owner == nobody || owner == m {
					try(i+1, moved)
				} else {
					try(i+1, moved+1)
				}
				load[m]--
			}
		}
		if !subscribed {
			try(i+1, moved)
		}
	}
	try(0, 0)
	return sizes, moves
}

// ownerOf returns who had a partition and still subscribes to it, the first where there are several.
func ownerOf(topics []Topic, members []Member, t int, p int32) int {
	return slices.IndexFunc(members, func(m Member) bool { return slices.Contains(m.Topics, t) && m.Has.Has(topics[t].ID, p) })
}

func moved(topics []Topic, members []Member, sets []Set) (n int) {
	for t := range topics {
		for p := range topics[t].Partitions {
			if o := ownerOf(topics, members, t, p); o != nobody && !sets[o].Has(topics[t].ID, p) {
				n++
			}
		}
	}
	return n
}

// TestUniformIsAsGoodAsAnyAssignment compares with all assignments that small groups could have.
func TestUniformIsAsGoodAsAnyAssignment(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	extra := 0
	for i := range 3000 {
		topics, members := world(r, i%2 == 0)
		got := Uniform(topics, members)
		if bad := valid(topics, members, got, false); bad != "" {
			t.Fatalf("%d: %s: %s", i, shown(topics, got), bad)
		}
		want, least := best(topics, members)
		have := sizes(got)
		if slices.Reverse(have); !slices.Equal(have, want) {
			t.Fatalf("%d: %s has sizes %d, %d are possible", i, shown(topics, got), have, want)
		}
		moves := moved(topics, members, got)
		if moves > least && i%2 == 0 {
			t.Fatalf("%d: %s moves %d partitions, %d are enough", i, shown(topics, got), moves, least)
		}
		extra += moves - least
	}
	if extra > 60 {
		t.Errorf("members with different subscriptions exchanged %d partitions more than needed in 1500 groups", extra)
	}
}

func TestSimpleGivesEveryMemberAPartitionAndEveryPartitionAMember(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for i := range 5000 {
		topics, members := world(r, i%2 == 0)
		got := Simple(topics, members)
		if bad := valid(topics, members, got, true); bad != "" {
			t.Fatalf("%d: %s: %s", i, shown(topics, got), bad)
		}
		for m := range members {
			can := slices.ContainsFunc(members[m].Topics, func(t int) bool { return topics[t].Partitions > 0 })
			if can && got[m].Len() == 0 {
				t.Fatalf("%d: %s leaves %s without a partition", i, shown(topics, got), members[m].ID)
			}
		}
		if n := sizes(got); i%2 == 0 && n[len(n)-1]-n[0] > 2 {
			t.Fatalf("%d: %s is uneven", i, shown(topics, got))
		}
		for m := range members {
			members[m].Has = got[m]
		}
		if again := Simple(topics, members); shown(topics, again) != shown(topics, got) {
			t.Fatalf("%d: %s became %s though nothing changed", i, shown(topics, got), shown(topics, again))
		}
	}
}

func TestAssignmentsDoNotDependOnTheOrderOfMembers(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for i := range 2000 {
		topics, members := world(r, i%3 == 0)
		for name, assign := range map[string]Assignor{"range": Range, "uniform": Uniform, "simple": Simple} {
			first := map[string]Set{}
			for m, s := range assign(topics, members) {
				first[members[m].ID] = s
			}
			r.Shuffle(len(members), func(a, b int) { members[a], members[b] = members[b], members[a] })
			for m, s := range assign(topics, members) {
				if !s.Equal(first[members[m].ID]) {
					t.Fatalf("%d: %s assigns %v to %s, and %v in another order", i, name, first[members[m].ID], members[m].ID, s)
				}
			}
		}
	}
}

func TestSetsAddAndSubtract(t *testing.T) {
	a := SetOf([]TopicPartitions{{id(1), []int32{3, 1}}, {id(0), []int32{2}}, {id(1), []int32{1, 2}}, {id(2), nil}})
	b := SetOf([]TopicPartitions{{id(1), []int32{2}}, {id(3), []int32{0}}})
	topics := topicsOf(9, 9, 9, 9)
	for what, s := range map[string]Set{"a2 b123": a, "b2": a.And(b), "a2 b13": a.Without(b), "a2 b123 d0": a.Or(b), "b2 d0": b.Or(nil)} {
		if got := shown(topics, []Set{s}); got != what {
			t.Errorf("got %s, want %s", got, what)
		}
	}
	if a.Len() != 4 || !a.Or(b).Without(b).Or(b).Equal(b.Or(a)) || a.Equal(b) {
		t.Error("sets are not compared by what they have")
	}
}

// large is a group of 1,000 members for 10,000 partitions, of which some have just joined.
func large(assign Assignor, same bool) ([]Topic, []Member) {
	var topics []Topic
	var all, most []int
	for i := range 100 {
		topics = append(topics, Topic{ID: [16]byte{byte(i * 37), byte(i)}, Partitions: 100})
		if all = append(all, i); i < 90 {
			most = append(most, i)
		}
	}
	var members []Member
	for i := range 1000 {
		members = append(members, Member{ID: fmt.Sprintf("m%03d", i), Topics: all})
		if i%2 == 0 && !same {
			members[i].Topics = most
		}
	}
	for i, s := range assign(topics, members[:900]) {
		members[i].Has = s
	}
	return topics, members
}

func BenchmarkAThousandMembers(b *testing.B) {
	for name, assign := range map[string]Assignor{"range": Range, "uniform": Uniform, "simple": Simple} {
		for _, same := range []bool{true, false} {
			topics, members := large(assign, same)
			b.Run(fmt.Sprintf("%s/same topics %t", name, same), func(b *testing.B) {
				for b.Loop() {
					assign(topics, members)
				}
			})
		}
	}
}
