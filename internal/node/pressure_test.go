package node

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
)

func TestSharedGoroutinesHandOffWhileTheNodeIsBusy(t *testing.T) {
	var p pressure
	data := []*loop{{}, {}}
	expect := func(state string, first, second int32, client, shared bool) {
		t.Helper()
		data[0].inbox.messages.Store(first)
		data[1].inbox.messages.Store(second)
		if c, s := p.handOff(data, true), p.handOff(data, false); c != client || s != shared {
			t.Errorf("%s: client hands off: %t, shared goroutine: %t; want %t and %t", state, c, s, client, shared)
		}
	}
	expect("one loop has much work", 1000, 0, false, false)
	expect("two loops have little work", 1, 1, false, false)
	expect("two loops have work", inlineMessagesMax, 1, true, true)
	p.measure()
	expect("after a single burst", 1, 0, false, false)
	for range busyHandoffs {
		expect("two loops have work", 100, 100, true, true)
	}
	p.measure()
	expect("busy", 1, 0, false, true)
	p.measure()
	expect("calm again", 1, 0, false, false)
}

func TestHelperHandsOffTheEndOfASyncIfAnotherLoopHasWork(t *testing.T) {
	for body, want := range map[core.Message]bool{&core.Response{}: false, &core.Response{Body: &core.ReadIndexDone{}}: true} {
		var b batch
		b.add(shard.Event{Kind: shard.Message, Msg: body})
		data := []*loop{{}, {}}
		data[0].inbox.messages.Store(int32(b.messages))
		data[1].inbox.messages.Store(1)
		if got := new(pressure).handOff(data, false); got != want {
			t.Errorf("handOff after %+v = %t, want %t", body, got, want)
		}
	}
}
