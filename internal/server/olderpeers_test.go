package server

import (
	"testing"

	"trine/internal/core"
	"trine/internal/util/memory"
)

func TestOnlyOlderPeersAreAssumedToWaitForMemory(t *testing.T) {
	for release, want := range map[string]bool{"0.9.0": true, "0.11.0": true, "0.12.0": false, "1.0.0": false} {
		account := memory.NewAccount(1 << 20)
		observeOlderPeers(account, func() []core.NodeInfo { return []core.NodeInfo{{Alive: true, Release: release}} })
		if account.ResponsesAwaited() {
			t.Errorf("beside release %s, unused memory is awaited", release)
		}
		account.Add(memory.Responses, account.Limit(memory.Responses)/2)
		if got := account.ResponsesAwaited(); got != want {
			t.Errorf("beside release %s, ResponsesAwaited returns %v, want %v", release, got, want)
		}
	}
}
