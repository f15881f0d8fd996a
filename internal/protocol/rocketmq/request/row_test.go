package request

import (
	"reflect"
	"testing"

	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/service/auth"
)

func TestAndDoesNotChangeASharedPermission(t *testing.T) {
	shared := append(make(Permission, 0, 4), Group("group", auth.Read)...)
	byOffset, byID := shared.And(PhysicalOffset, "offset", auth.Read), shared.And(MessageID, "msgId", auth.Read)
	if byOffset[1].Source != PhysicalOffset || byID[1].Source != MessageID {
		t.Errorf("got %+v and %+v, want each with its own source", byOffset, byID)
	}
}

func TestBindKeepsEverythingButTheHandler(t *testing.T) {
	row := Row[int]{Code: 1, Permission: Consume, Audit: remoting.Audited("topic.set", "topic"), RunIfAbandoned: true, Handler: 2}
	want := &Row[string]{Code: 1, Permission: Consume, Audit: row.Audit, RunIfAbandoned: true, Handler: "bound"}
	if got := Bind(row, "bound"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
