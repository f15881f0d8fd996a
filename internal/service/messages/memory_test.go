package messages

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/util/memory"
)

func TestPagesOfManyPartitionsAreLimitedAndOmitNothing(t *testing.T) {
	const partitions, each = 5, 30
	s := newShop(t)
	s.browser.Account = memory.NewAccount(16 << 20)
	var streams []*core.Stream
	for p := range partitions {
		streams = append(streams, s.define(fmt.Sprint("kafka/t/large/", p), nil))
		for i := range each {
			s.publish(streams[p], core.Record{Stamp: core.Stamp(1 + i), Value: make([]byte, bodyShownMax)})
		}
	}
	want, seen := Want{Partition: -1, Max: browseMax}, 0
	for seen < partitions*each {
		page, err := s.browser.Browse(t.Context(), targetOf(streams), want)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(page.Items); n == 0 || n*bodyShownMax > browseBytesMax {
			t.Fatalf("got a page of %d messages after %d", n, seen)
		}
		for _, m := range page.Items {
			if m.Body == nil || m.Partition != seen%partitions || int(m.Offset) != seen/partitions {
				t.Fatalf("message %d has partition %d, offset %d and %d bytes", seen, m.Partition, m.Offset, m.Bytes)
			}
			seen++
		}
		want.From = page.Next
	}
	if used := s.browser.Account.Total(); used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}
