package socket

import (
	"testing"

	"trine/internal/util/memory"
)

func TestCommonDataCountsOnceUntilItsLastConnectionHasSentIt(t *testing.T) {
	server := &Server{o: Options{Budget: NewBudget(1 << 20)}}
	fast, slow := &socket{s: server}, &socket{s: server}
	first, second := make([]byte, 1000), make([]byte, 30)
	expect := func(when string, want int64) {
		t.Helper()
		if got := server.o.Budget.Account().Used(memory.Responses); got != want {
			t.Fatalf("%s: %d bytes are counted, want %d", when, got, want)
		}
	}
	ShareCommon(fast, first)
	ShareCommon(slow, first)
	expect("in two outputs", 1000)
	parts, _ := fast.out.Take(nil, nil)
	ShareCommon(fast, second)
	fast.out.Sent(parts)
	expect("sent by one", 1030)
	slow.out.Close()
	ShareCommon(slow, first)
	expect("discarded by the other", 30)
}
