package topics

import (
	"maps"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/service/auth/authtest"
)

// Applications that commit offsets in transactions write far more to the offsets topic.
func TestOffsetsTopicOfAnEarlierReleaseIsCompactedEarlierOnceThereAreTransactions(t *testing.T) {
	withDefaultReplicas(t, Config{TransactionPartitions: 1}, func(f *defaultsFixture) {
		old := maps.Clone(internalConfigs)
		old["segment.bytes"] = "104857600"
		delete(old, "delete.retention.ms")
		oldSettings := authtest.Must(f.manager.Defaults().Topic(old))
		f.put(core.Change{Key: DocumentKey(ConsumerOffsets), Value: Encode([16]byte{1}, 1, old)},
			core.Change{Define: f.manager.define(ConsumerOffsets, 0, &oldSettings, 1, true, nil)})
		f.manager.CreateInternal(TransactionState, func(err error) {
			if err != nil {
				f.t.Error(err)
			}
		})
		synctest.Wait()
		offsets := f.manager.Get(ConsumerOffsets)
		if k := offsets.Stream(0).Keep; k.SegmentBytes != 4<<20 || k.TombstoneMs != 3_600_000 || !k.Compact {
			f.t.Errorf("the partition has %+v", k)
		}
		if got := offsets.Settings.Written; !maps.Equal(got, internalConfigs) {
			f.t.Errorf("the topic's settings are %v", got)
		}
	})
}
