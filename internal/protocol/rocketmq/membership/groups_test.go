package membership

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/wire"
)

func TestGroupIsNotifiedWhenAMemberBecomesReachableOrUnreachable(t *testing.T) {
	r := New(&env.Node{}, nil, nil, nil)
	r.suspended = []core.NodeID{3}
	for i, step := range []struct {
		key, value string
		notified   bool
		members    int
	}{
		{"g/a/1", "", false, 0}, {"g/a", "{}", false, 0}, {"%/a/1", "{}", false, 0}, {"g/%/1", "{}", false, 0}, {"g/a/x", "{}", false, 0},
		{"g/a/1", "{", false, 0}, {"g/a/1", "{}", true, 1}, {"g/b/1", "", false, 1}, {"g/a/2", "{}", false, 1}, {"g/a/1", "", false, 1},
		{"g/a/3", "{}", false, 1}, {"g/a/2", "", true, 1}, {"g/a/1", "{}", true, 1}, {"g/a/3", "", false, 1}, {"g/b/2", "{}", true, 2},
		{"g/a/1", "", true, 1}, {"g/b/2", "", true, 0},
	} {
		d := core.Document{Key: MemberPrefix + step.key}
		if step.value != "" {
			d.Value = []byte(step.value)
		}
		equal(t, fmt.Sprint("notification in step ", i), r.apply(&d) != "", step.notified)
		if equal(t, "groups", len(r.groups), min(step.members, 1)); step.members > 0 {
			equal(t, "members", len(r.groups["g"].members), step.members)
		}
	}
}

func TestNewestSubscriptionOfAGroupCounts(t *testing.T) {
	r := New(&env.Node{}, nil, nil, nil)
	for _, step := range []struct {
		version          int64
		expression, want string
	}{{2, "x", "x"}, {1, "y", "x"}, {2, "y", "x"}, {3, "y", "y"}} {
		r.addMember("g", "a", 1, &member{Subscriptions: []Subscription{{Topic: "t", Expression: step.expression, Version: step.version}}})
		f := r.Filter("g", "t")
		equal(t, fmt.Sprint(step), []any{f.Err, f.Filter.Matches(wire.AppendProp(nil, "TAGS", step.want)), f.Filter.Matches(nil)},
			[]any{nil, true, false})
	}
	for _, names := range [][2]string{{"g", "other"}, {"other", "t"}} {
		equal(t, fmt.Sprint("subscription ", names), r.Filter(names[0], names[1]) != nil, false)
	}
}

func TestConnectionsAreOrderedByAge(t *testing.T) {
	in, want := sessionIndex[int]{}, []*Session{}
	for id := range uint64(20) {
		want = append(want, &Session{conn: &conn.Conn{ID: id}})
		in.add("g", want[id], 0)
		equal(t, "newest and all", []any{newest(in["g"]).conn.ID, in.sorted("g")}, []any{id, want})
	}
	in.remove("g", want[0])
	equal(t, "the others", in.sorted("g"), want[1:])
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}
