package migration

import "testing"

// A fetcher has one request in flight, so the link is idle for one round trip after each response.
func TestFetchOfOnePartitionFillsALongLink(t *testing.T) {
	const bytesPerRoundTrip = 1_500_000 // 60 ms at 200 Mbit/s
	p := &partition{topicPartition: topicPartition{"orders", 0}, positioned: true}
	f := &fetcher{r: &runner{Driver: &Driver{store: newStore()}}, session: map[topicPartition]fetchPosition{},
		partitions: map[topicPartition]*partition{p.topicPartition: p}}
	q := f.nextRequest()
	size := int(min(q.MaxBytes, q.Topics[0].Partitions[0].PartitionMaxBytes))
	if percent := 100 * size / (size + bytesPerRoundTrip); percent < 80 {
		t.Errorf("a fetch of %d bytes uses %d%% of the link, want at least 80%%", size, percent)
	}
}
