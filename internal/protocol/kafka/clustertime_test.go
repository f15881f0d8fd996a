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
		p.f.topics.CheckRetention()
		p.b.Idle()
		got := ask[*kmsg.FetchResponse](p, fetchFrom("t", [16]byte{}, 0, 0), 12).Topics[0].Partitions[0]
		if got.ErrorCode != c.want {
			t.Errorf("%v time: got error code %d at offset 0, want %d", c.doubt, got.ErrorCode, c.want)
		}
	}
}
