package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

func TestRetentionKeeperWaitsWhileTheTimeIsInDoubt(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	var old record.Builder
	old.Reset(0, 0, 1)
	old.Add(&core.Record{Stamp: 1})
	p.append("t", 0, old.Finish())
	for _, c := range []struct {
		doubt core.ClockDoubt
		want  int16
	}{{core.ClockJumped, errcode.None}, {core.ClockTrusted, errcode.OffsetOutOfRange}} {
		p.b.SetClockDoubt(c.doubt)
		p.f.checkRetention()
		p.b.Idle()
		got := ask[*kmsg.FetchResponse](p, fetchFrom("t", [16]byte{}, 0, 0), 12).Topics[0].Partitions[0]
		if got.ErrorCode != c.want {
			t.Errorf("%v time: got error code %d at offset 0, want %d", c.doubt, got.ErrorCode, c.want)
		}
	}
}

func TestTimestampIsNotRefusedWhileTheTimeIsInDoubt(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	p.b.SetClockDoubt(core.ClockJumped)
	tomorrow := p.w.Now().Wall + 86_400_000
	var b record.Builder
	b.Reset(0, 0, tomorrow)
	b.Add(&core.Record{Stamp: tomorrow})
	got := ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: b.Finish()}), 13).Topics[0].Partitions[0]
	if got.ErrorCode != errcode.None {
		t.Errorf("got error code %d", got.ErrorCode)
	}
}
