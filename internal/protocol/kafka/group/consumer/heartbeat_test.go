package consumer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
)

// beat is a heartbeat with version 1; options change it.
func (w *world) beat(id string, epoch int32, options ...func(*kmsg.ConsumerGroupHeartbeatRequest)) *kmsg.ConsumerGroupHeartbeatResponse {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", id, epoch
	if q.RebalanceTimeoutMillis = -1; epoch == 0 {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames, q.Topics = 60000, []string{"a"}, requested(nil)
	}
	for _, o := range options {
		o(q)
	}
	ch := w.group.Begin(w.env())
	r := ch.Heartbeat(q, Client{ID: "client", Host: "/h", Random: "random"})
	w.commit(ch)
	return r
}

func (w *world) owns(partitions ...int32) func(*kmsg.ConsumerGroupHeartbeatRequest) {
	return func(q *kmsg.ConsumerGroupHeartbeatRequest) {
		q.Topics = requested(assign.SetOf([]assign.TopicPartitions{{Topic: w.topics.topics["a"].ID, Partitions: partitions}}))
	}
}

func instance(name string) func(*kmsg.ConsumerGroupHeartbeatRequest) {
	return func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.InstanceID = &name }
}

func pattern(p string) func(*kmsg.ConsumerGroupHeartbeatRequest) {
	return func(q *kmsg.ConsumerGroupHeartbeatRequest) {
		q.SubscribedTopicNames, q.SubscribedTopicRegex = []string{}, &p
	}
}

// answer shows a response in short: its epoch and partitions, or its code.
func answer(r *kmsg.ConsumerGroupHeartbeatResponse) string {
	switch {
	case r.ErrorCode != 0:
		return fmt.Sprint(r.ErrorCode)
	case r.Assignment == nil:
		return fmt.Sprint(r.MemberEpoch, " null")
	}
	ps := []int32{}
	for _, t := range r.Assignment.Topics {
		ps = append(ps, t.Partitions...)
	}
	return fmt.Sprint(r.MemberEpoch, " ", ps)
}

// six is a world with one topic, a, of six partitions.
func six() *world {
	w := newWorld(1, "")
	w.topics.put("a", 6)
	w.topics.put("b", 0)
	return w
}

type exchange struct {
	r    *kmsg.ConsumerGroupHeartbeatResponse
	want string
}

func expect(t *testing.T, all ...exchange) {
	t.Helper()
	for i, e := range all {
		if got := answer(e.r); got != e.want {
			text := ""
			if e.r.ErrorMessage != nil {
				text = ": " + *e.r.ErrorMessage
			}
			t.Errorf("answer %d is %s%s, Kafka's is %s", i+1, got, text, e.want)
		}
	}
}

func TestAMemberGivesUpPartitionsBeforeAnotherGetsThem(t *testing.T) {
	w := six()
	expect(t,
		exchange{w.beat("A", 0), "1 [0 1 2 3 4 5]"},
		exchange{w.beat("B", 0), "2 []"},
		exchange{w.beat("A", 1), "1 [0 1 2]"}, // still in its old epoch
		exchange{w.beat("B", 2), "2 null"},
		exchange{w.beat("A", 1), "1 null"},
		exchange{w.beat("A", 1, w.owns(0, 1, 2)), "2 null"},
		exchange{w.beat("B", 2), "2 [3 4 5]"},
		exchange{w.beat("B", 2), "2 null"},
	)
	if s := w.group.State(); s != "Stable" {
		t.Errorf("the group is %s", s)
	}
}

func TestHeartbeatsAreRefusedAsKafkaRefusesThem(t *testing.T) {
	w := six()
	set := func(change func(q *kmsg.ConsumerGroupHeartbeatRequest)) func(*kmsg.ConsumerGroupHeartbeatRequest) {
		return change
	}
	expect(t,
		exchange{w.beat("A", 3), "69"},
		exchange{w.beat("A", -1), "69"},
		exchange{w.beat("", 0), "42"},
		exchange{w.beat("A", 0, set(func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.RebalanceTimeoutMillis = -1 })), "42"},
		exchange{w.beat("A", 0, set(func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.SubscribedTopicNames = nil })), "42"},
		exchange{w.beat("A", 0, set(func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.Topics = nil })), "42"},
		exchange{w.beat("A", 0, w.owns(1)), "42"},
		exchange{w.beat("A", -2), "42"},
		exchange{w.beat("A", -3), "42"},
		exchange{w.beat("A", 0, set(func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.ServerAssignor = new("best") })), "112"},
		exchange{w.beat("A", 0, pattern("a(")), "128"},
	)
	if w.group.Exists() {
		t.Error("a refused request made the group")
	}
	expect(t,
		exchange{w.beat("", 0, set(func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.Version = 0 })), "1 [0 1 2 3 4 5]"},
		exchange{w.beat("random", -1), "-1 null"},
		exchange{w.beat("A", 0), "3 [0 1 2 3 4 5]"},
		exchange{w.beat("B", 3), "25"},
		exchange{w.beat("A", 4), "110"},
		exchange{w.beat("A", 2), "110"},
	)
	for i := range 5 {
		w.beat(fmt.Sprint("C", i), 0)
	}
	expect(t, exchange{w.beat("D", 0), "81"}, exchange{w.beat("A", 0), "8 [0]"})
}

func TestALostAnswerCostsAMemberNothing(t *testing.T) {
	w := six()
	w.beat("A", 0)
	w.beat("B", 0)
	w.beat("A", 1)
	expect(t, exchange{w.beat("A", 1, w.owns(0, 1, 2)), "2 null"}) // lost
	expect(t,
		exchange{w.beat("A", 1), "110"}, // without its partitions nobody knows what it missed
		exchange{w.beat("A", 1, w.owns(0, 5)), "110"},
		exchange{w.beat("A", 1, w.owns(0, 1, 2)), "2 null"},
	)
	full := func(q *kmsg.ConsumerGroupHeartbeatRequest) {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 60000, []string{"a"}
		w.owns(0, 1, 2)(q)
	}
	expect(t, exchange{w.beat("A", 2, full), "2 [0 1 2]"})
}

func TestAStaticMemberComesBackToAFullGroup(t *testing.T) {
	w := six()
	w.beat("A", 0, instance("x"))
	for i := range 5 {
		w.beat(fmt.Sprint("C", i), 0)
	}
	w.beat("A", -2, instance("x"))
	expect(t, exchange{w.beat("B", 0), "81"}, exchange{w.beat("B", 0, instance("y")), "81"}, exchange{w.beat("B", 0, instance("x")), "6 [0]"})
}

func TestAStaticMemberComesBackToItsPartitions(t *testing.T) {
	w := six()
	expect(t,
		exchange{w.beat("A", 0, instance("x")), "1 [0 1 2 3 4 5]"},
		exchange{w.beat("B", 0, instance("x")), "111"},
		exchange{w.beat("A", 0, instance("x")), "1 [0 1 2 3 4 5]"}, // it is itself
		exchange{w.beat("A", -2, instance("x")), "-2 null"},
		exchange{w.beat("B", 0, instance("x")), "1 [0 1 2 3 4 5]"},
		exchange{w.beat("A", 1, instance("x")), "82"},
		exchange{w.beat("B", 1, instance("y")), "25"},
		exchange{w.beat("B", -2, instance("x")), "-2 null"},
	)
	w.now += 44 * core.Second
	if late := w.group.Expired(w.now); len(late) > 0 {
		t.Errorf("%v while its partitions wait for it", late)
	}
	w.now += 2 * core.Second
	if late := w.group.Expired(w.now); len(late) != 1 || late[0].ID != "B" {
		t.Errorf("late are %v, and B has not come back", late)
	}
}

func TestMembersThatAreSlowLoseTheirPartitions(t *testing.T) {
	w := six()
	w.beat("A", 0)
	w.beat("B", 0)
	w.beat("A", 1) // shall give up three, within 60 s
	for range 6 {
		w.now += 11 * core.Second
		w.beat("A", 1)
		w.beat("B", 2)
	}
	late := w.group.Expired(w.now)
	if len(late) != 1 || late[0].ID != "A" || !strings.Contains(late[0].Why, "revoke") {
		t.Fatalf("late are %v", late)
	}
	w.expire()
	expect(t, exchange{w.beat("A", 1), "25"}, exchange{w.beat("B", 2), "3 [0 1 2 3 4 5]"})
}

func TestPatternsFindTopicsThatComeLater(t *testing.T) {
	w := six()
	resolve := func(want ...string) {
		t.Helper()
		ps := w.group.Unresolved(w.env())
		if !slices.Equal(ps, want) {
			t.Fatalf("to be resolved are %v, not %v", ps, want)
		}
		if ps == nil {
			return
		}
		ch := w.group.Begin(w.env())
		matches := map[string][]string{}
		for _, p := range ps {
			re, _ := Compile(p)
			for name := range w.topics.topics {
				if re.MatchString(name) {
					matches[p] = append(matches[p], name)
				}
			}
		}
		ch.Resolved(matches, w.topics.version)
		w.commit(ch)
	}
	expect(t, exchange{w.beat("A", 0, pattern("a|x")), "1 []"})
	resolve("a|x")
	expect(t, exchange{w.beat("A", 1), "2 [0 1 2 3 4 5]"})
	resolve()
	w.topics.put("x", 2)
	w.topics.put("xx", 2) // does not match as a whole
	resolve()             // not again so soon
	w.now += soonest
	resolve("a|x")
	expect(t, exchange{w.beat("A", 2), "3 [0 1 2 3 4 5 0 1]"})
	expect(t, exchange{w.beat("B", 0, pattern("x.*")), "3 []"})
	resolve("a|x", "x.*")
	expect(t, exchange{w.beat("A", 3), "3 [0 1 2 3 4 5]"}, exchange{w.beat("A", 3, w.owns(0, 1, 2, 3, 4, 5)), "4 null"},
		exchange{w.beat("B", 3), "4 [0 1 0 1]"})
	w.beat("B", -1)
	if _, there := w.group.patterns["x.*"]; there {
		t.Error("what a pattern matched is kept though nobody uses it")
	}
}

func TestTheAssignorThatMostAskForDistributes(t *testing.T) {
	w := six()
	w.topics.put("b", 4)
	ask := func(name string) func(*kmsg.ConsumerGroupHeartbeatRequest) {
		return func(q *kmsg.ConsumerGroupHeartbeatRequest) {
			q.ServerAssignor, q.SubscribedTopicNames = &name, []string{"a", "b"}
		}
	}
	w.beat("A", 0, ask("range"))
	w.beat("B", 0, ask("range"))
	if got := w.group.Target("A").Len(); got != 5 || w.group.Target("A").Of(w.topics.topics["b"].ID)[1] != 1 {
		t.Errorf("A's target is %v", w.group.Target("A"))
	}
	if a := w.group.Assignor(Assignors); a != "range" {
		t.Errorf("the assignor is %s", a)
	}
}

// BenchmarkAThousandMembersJoin shows what a large group costs its coordinator.
func BenchmarkAThousandMembersJoin(b *testing.B) {
	for b.Loop() {
		w := newWorld(1, "")
		w.topics.put("a", 10000)
		env := w.env()
		env.SizeMax = 0
		for i := range 1000 {
			q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			q.Version, q.Group, q.MemberID, q.RebalanceTimeoutMillis = 1, "g", fmt.Sprint("m", i), 60000
			q.SubscribedTopicNames, q.Topics = []string{"a"}, requested(nil)
			ch := w.group.Begin(env)
			if r := ch.Heartbeat(q, Client{}); r.ErrorCode != 0 {
				b.Fatal(*r.ErrorMessage)
			}
			w.log = w.log[:0]
			w.commit(ch)
		}
	}
}
