package monitor

import (
	"testing"
	"time"

	"trine/internal/core"
)

func TestDiskFullInNeedsAMeasuredDecline(t *testing.T) {
	var s Survey
	r := &recorder{}
	s.recorder.Store(r)
	free := int64(MinFreeBytes + 10_000)
	for second := int64(0); second <= 240; second += 5 { // for the last minute, 10 bytes per second
		if second > 180 {
			free -= 50
		}
		r.freeSpace.Add(1000*second, free, diskTrendMax)
	}
	for period, want := range map[time.Duration]time.Duration{0: 0, 20 * time.Second: 0, time.Minute: 940 * time.Second} {
		if got := s.DiskFullIn(period); got != want {
			t.Errorf("measured over %v: got %v, want %v", period, got, want)
		}
	}
	r.freeSpace.Add(245_000, MinFreeBytes+20_000, diskTrendMax)
	if got := s.DiskFullIn(time.Minute); got != 0 {
		t.Errorf("after space was freed: got %v", got)
	}
	r.freeSpace.Add(250_000, MinFreeBytes-1, diskTrendMax)
	if got := s.DiskFullIn(time.Minute); got != 0 {
		t.Errorf("with a disk that already rejects messages: got %v", got)
	}
}

func TestDetailDoesNotReadRemoteHistory(t *testing.T) {
	s := newShop(t)
	s.publish(s.define("kafka/clicks/0", nil), core.Record{Value: []byte("a"), Stamp: 1000})
	o := *s.object("kafka", "", "clicks")
	for _, remoteOnly := range []int64{0, 1} {
		o.Tier = &TierSizes{RemoteOnlyBytes: remoteOnly}
		if d := s.survey.Describe(t.Context(), &o, nil); (d.OldestMs != nil) != (remoteOnly == 0) {
			t.Errorf("with %d bytes only in the bucket, the age of the first message is %v", remoteOnly, d.OldestMs)
		}
	}
}
