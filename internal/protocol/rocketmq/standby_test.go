package rocketmq_test

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
	. "trine/tests/support/rocketmqtest"
)

func TestOffsetsAreForgottenWithTheirStream(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	r.CommitOffset(4)
	r.CommitOffset(5)
	s.PutCopied(t, core.Change{Stream: offsets.StreamName})
	if at := r.CommittedOffset(); at > 0 {
		t.Errorf("got offset %d from a stream that was removed", at)
	}
	r.CommitOffset(1)
	if at := r.CommittedOffset(); at != 1 {
		t.Errorf("got offset %d, want 1", at)
	}
}

func TestImportedPopStateIsNotAheadOfItsQueue(t *testing.T) {
	primary, standby := Serve(t, Options{}), Serve(t, Options{})
	standby.MakeTopic(t, "other", 1) // so that the streams have different IDs
	for s, n := range map[*Server]int{primary: 3, standby: 1} {
		s.MakeTopic(t, "topic", 1)
		s.Dial(t).Fill("topic", 1, n)
	}
	if _, taken := popFrom(primary.Dial(t), "topic", nil); len(taken) != 3 {
		t.Fatalf("popped %d messages, want 3", len(taken))
	}
	standby.SetRole(t, "rocket/topic/", core.RoleFollowing)
	positions, err := primary.Survey().(monitor.Replicator).ExportPositions(t.Context(), WholeLink)
	if err == nil {
		err = standby.Survey().(monitor.Replicator).ImportPositions(t.Context(), WholeLink, positions)
	}
	if err != nil {
		t.Fatal(err)
	}
	standby.SetRole(t, "rocket/topic/", core.RoleOwn)
	r := standby.Dial(t)
	WantCode(t, r.Produce("topic", 0, "", "new"), wire.Success)
	if _, taken := popFrom(r, "topic", nil); strings.Join(texts(taken), " ") != "new" {
		t.Errorf("popped %q, want only the new message", texts(taken))
	}
}

func TestDelayedMessagesWaitForTheTakeover(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	s.PutCopied(t, core.Change{Key: shared.InactiveKey, Value: []byte("{}")})
	WantCode(t, r.Produce("topic", 0, "DELAY\x011\x02", "delayed"), wire.Success)
	s.Sleep(1300 * time.Millisecond)
	if _, ms := r.Pull("topic", 0, 0, nil); len(ms) > 0 {
		t.Fatal("a standby has delivered a delayed message")
	}
	s.PutCopied(t, core.Change{Key: shared.InactiveKey})
	awaitMessages(r, "topic")
}

func TestDelayedMessagesOfACopiedTopicAreKeptAndDoNotHoldUpOthers(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "copied", 1)
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("copied", 0, "DELAY\x011\x02", "kept"), wire.Success)
	WantCode(t, r.Produce("copied", 0, wire.PropDelayMs+"\x01500\x02", "kept"), wire.Success)
	s.SetRole(t, "rocket/copied/", core.RoleFollowing)
	s.Sleep(100 * time.Millisecond) // so that the next message is moved in a later step
	WantCode(t, r.Produce("topic", 0, "DELAY\x011\x02", "later"), wire.Success)
	awaitMessages(r, "topic")
	awaitOverdue(t, s, 2)
	s.SetRole(t, "rocket/copied/", core.RoleOwn)
	awaitOverdue(t, s, 0)
	if _, ms := r.Pull("copied", 0, 0, nil); len(ms) != 2 {
		t.Errorf("the topic has %d messages after its takeover, want 2", len(ms))
	}
}

func TestTakeOverIsRepeatedIfAQueueCannotBeRead(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	s.Dial(t).CommitOffset(5)
	s.Broker.Fail(func(verb, name string) error {
		if verb == "read" && strings.HasPrefix(name, "rocket/topic/") {
			return core.Fail(verb, core.Unavailable, "injected")
		}
		return nil
	})
	if err := s.Survey().(monitor.Replicator).TakeOver(t.Context(), WholeLink, true); core.KindOf(err) != core.Unavailable {
		t.Errorf("got %v, want the error of the read", err)
	}
}
