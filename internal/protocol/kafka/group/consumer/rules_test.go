package consumer

import (
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

var longest = strings.Repeat("x", math.MaxInt16)

// checkFault fails unless a fault's text begins with want. An empty want stands for no fault.
func checkFault(t *testing.T, row int, f *Fault, want string) {
	t.Helper()
	if (f == nil) != (want == "") || f != nil && (f.Code != errcode.InvalidRequest || !strings.HasPrefix(f.Error(), want)) {
		t.Errorf("row %d: got %v, want %q", row, f, want)
	}
}

func TestConsumerHeartbeatIsValidated(t *testing.T) {
	type request = kmsg.ConsumerGroupHeartbeatRequest
	for i, c := range []struct {
		change func(*request)
		want   string
	}{
		{func(q *request) { q.MemberID = " " }, "MemberId can't be empty"},
		{func(q *request) { q.Version, q.MemberID = 0, "" }, ""},
		{func(q *request) { q.Version, q.MemberID, q.MemberEpoch = 0, "", 1 }, "MemberId can't be empty"},
		{func(q *request) { q.Version, q.MemberID, q.MemberEpoch = 0, "", -1 }, "MemberId can't be empty"},
		{func(q *request) { q.MemberID, q.SubscribedTopicRegex = longest, &longest }, ""},
		{func(q *request) { q.Group = "" }, "GroupId"},
		{func(q *request) { q.InstanceID = new("") }, "InstanceId can't be empty"},
		{func(q *request) { q.RackID = new("") }, "RackId"},
		{func(q *request) { q.MemberEpoch, q.InstanceID = -3, new("i") }, "MemberEpoch"},
		{func(q *request) { q.MemberEpoch = -2 }, "InstanceId can't be null"},
		{func(q *request) { q.SubscribedTopicNames, q.SubscribedTopicRegex = nil, new("a") }, ""},
	} {
		q := &request{Version: 1, Group: "g", MemberID: "m", SubscribedTopicNames: []string{"a"}, Topics: requested(nil)}
		c.change(q)
		checkFault(t, i, Check(q, Assignors), c.want)
	}
}

func TestShareHeartbeatIsValidated(t *testing.T) {
	type request = kmsg.ShareGroupHeartbeatRequest
	for i, c := range []struct {
		change func(*request)
		want   string
	}{
		{func(q *request) { q.MemberID = " " }, "MemberId can't be empty"},
		{func(q *request) { q.MemberID, q.RackID = longest, new("r") }, ""},
		{func(q *request) { q.GroupID = "" }, "GroupId"},
		{func(q *request) { q.RackID = new("") }, "RackId"},
		{func(q *request) { q.SubscribedTopicNames = nil }, "SubscribedTopicNames"},
		{func(q *request) { q.SubscribedTopicNames, q.MemberEpoch = nil, -1 }, ""},
		{func(q *request) { q.MemberEpoch = -2 }, "MemberEpoch"},
	} {
		q := &request{GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"a"}}
		c.change(q)
		checkFault(t, i, CheckShare(q), c.want)
	}
}

func TestEachChangeOfAMemberIsWritten(t *testing.T) {
	classic := func(sessionMs int32, name, metadata string) *Classic {
		return &Classic{sessionMs, []Protocol{{name, []byte(metadata)}}}
	}
	for field, change := range map[string]func(*Member){
		"":                  func(m *Member) { m.Classic = classic(1, "range", "m") },
		"instance":          func(m *Member) { m.Instance = "i" },
		"rack":              func(m *Member) { m.Rack = "r" },
		"client":            func(m *Member) { m.Client = "c" },
		"host":              func(m *Member) { m.Host = "h" },
		"topics":            func(m *Member) { m.Topics = []string{"a"} },
		"pattern":           func(m *Member) { m.Pattern = "p" },
		"rebalance timeout": func(m *Member) { m.RebalanceMs = 1 },
		"assignor":          func(m *Member) { m.Assignor = "range" },
		"protocol":          func(m *Member) { m.Classic = nil },
		"session timeout":   func(m *Member) { m.Classic = classic(2, "range", "m") },
		"classic protocol":  func(m *Member) { m.Classic = classic(1, "sticky", "m") },
		"classic metadata":  func(m *Member) { m.Classic = classic(1, "range", "n") },
	} {
		w := six()
		ch := w.group.Begin(w.env())
		ch.Update(&Member{ID: "m", Classic: classic(1, "range", "m")})
		w.commit(ch)
		ch = w.group.Begin(w.env())
		m := ch.Enter("m")
		change(m)
		if subscribed := ch.Update(m); subscribed != (field == "topics") || (len(ch.Records) == 0) != (field == "") {
			t.Errorf("%q: got %d records, and a changed subscription: %v", field, len(ch.Records), subscribed)
		}
		if got := ch.Group().Member("m"); !reflect.DeepEqual(got, m) {
			t.Errorf("%q: got %+v, want %+v", field, got, m)
		}
	}
}

func TestCommitWithoutAMemberNeedsAnEmptyGroupOrATransaction(t *testing.T) {
	empty, used := six(), six()
	used.beat("m", 0)
	for i, c := range []struct {
		w           *world
		id          string
		instance    *string
		epoch       int32
		transaction bool
		want        int16
	}{
		{empty, "", nil, -1, false, errcode.None},
		{empty, "", nil, 0, false, errcode.UnknownMemberID},
		{used, "", nil, -1, false, errcode.UnknownMemberID},
		{used, "", nil, -1, true, errcode.None},
		{used, "x", nil, -1, true, errcode.UnknownMemberID},
		{used, "", new("i"), -1, true, errcode.UnknownMemberID},
	} {
		if got := c.w.group.CanCommit(c.id, c.instance, c.epoch, 9, c.transaction); got != c.want {
			t.Errorf("row %d: got code %d, want %d", i, got, c.want)
		}
	}
}

func TestMostRequestedAssignorIsChosen(t *testing.T) {
	for requests, want := range map[string]string{"": "uniform", "range": "range", "range uniform": "uniform", "range uniform range": "range"} {
		w := six()
		for i, name := range strings.Fields(requests) {
			w.beat(itoa(int32(i)), 0, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.ServerAssignor = &name })
		}
		if got := w.group.Assignor(Assignors); got != want {
			t.Errorf("%q: got %s, want %s", requests, got, want)
		}
	}
}

// everyRecord returns a group with records of all subjects that its kind has.
func everyRecord(kind Kind) *world {
	w := six()
	w.group = New("g", kind)
	ch := w.group.Begin(w.env())
	if kind == Share {
		ch.Read(assign.Set{{Topic: w.topics.topics["a"].ID, Partitions: []int32{1, 4}}})
		ch.ShareHeartbeat(&kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"a"}}, Client{})
	} else {
		ch.Heartbeat(&kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", InstanceID: new("i"), SubscribedTopicNames: []string{"a"},
			SubscribedTopicRegex: new("a"), Topics: requested(nil)}, Client{})
		ch.Resolved(map[string][]string{"a": {"a"}}, 1)
	}
	w.commit(ch)
	return w
}

func TestTruncatedRecordKeepsThePreviousValue(t *testing.T) {
	for _, kind := range []Kind{Consumer, Share} {
		w, want := everyRecord(kind), everyRecord(kind).group
		for _, r := range w.log {
			k, _ := ReadKey(r.Key)
			w.group.Apply(k, append([]byte{0, 1}, r.Value[2:]...)) // an unknown version
			for n := range r.Value {
				w.group.Apply(k, r.Value[:n])
			}
			if !reflect.DeepEqual(w.group, want) {
				t.Fatalf("%+v: got %+v, want %+v", k, w.group, want)
			}
		}
	}
}

func TestEraseDeletesEveryRecord(t *testing.T) {
	for _, kind := range []Kind{Consumer, Share} {
		w := everyRecord(kind)
		ch := w.group.Begin(w.env())
		ch.Erase()
		w.commit(ch)
		for _, r := range w.compacted() {
			if r.Value != nil {
				t.Errorf("kind %d: the record %x remains", kind, r.Key)
			}
		}
		if w.group.Exists() || w.group.targetEpoch != 0 || len(w.group.clocks) > 0 {
			t.Errorf("kind %d: %+v remains", kind, w.group)
		}
	}
}

// After compaction, a member's assignment can be loaded without the record that describes the member.
func TestAssignmentWithoutItsMemberIsIgnored(t *testing.T) {
	w := six()
	all := assign.Set{{Topic: w.topics.topics["a"].ID, Partitions: []int32{0, 1, 2, 3, 4, 5}}}
	w.group.Apply(Key{subject: aboutState, of: "gone"}, stateValue(Consumer, &Member{Epoch: 7, Assigned: all}))
	if g := w.group; g.Size() != 0 || len(g.Members()) != 0 || g.Member("gone") != nil || g.State() != "Empty" || g.OnlyClassic() || g.Settle(w.env()) != 0 {
		t.Errorf("the assignment counts as a member: %s", g.dump(&w.topics))
	}
	expect(t, exchange{w.beat("m", 0), "1 [0 1 2 3 4 5]"})
}

// The value has the layout of Kafka's ShareGroupStatePartitionMetadataValue.
func TestOnlyInitializedPartitionsOfAShareGroupAreRead(t *testing.T) {
	topic := func(id byte) string { return string([]byte{id, 15: 0}) + "\x02a" }
	const partitions = "\x03\x00\x00\x00\x01\x00\x00\x00\x04\x00"
	w := six()
	initialized := "\x02" + string(new(w.topics.topics["a"].ID)[:]) + "\x02a" + partitions
	want := assign.Set{{Topic: w.topics.topics["a"].ID, Partitions: []int32{1, 4}}}
	value := "\x00\x00" + "\x02" + topic(8) + partitions + initialized + "\x03" + topic(9) + "\x00" + topic(10) + "\x00" + "\x00"
	if got, ok := readReads([]byte(value)); !ok || !got.Equal(want) {
		t.Errorf("got %v, %v, want %v", got, ok, want)
	}
	if got, want := string(readsValue(want, &w.topics)), "\x00\x00\x01"+initialized+"\x01\x00"; got != want {
		t.Errorf("got %x, want %x", got, want)
	}
}
