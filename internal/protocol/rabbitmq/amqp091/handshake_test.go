package amqp091

import (
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

// updateSecrets opens a connection, and sends count updates before the first one has a response.
func updateSecrets(t *testing.T, count int) *hand {
	h := newHand(t)
	h.feed(hello())
	h.said()
	var frames []byte
	for range count {
		frames = wire.AppendMethod(frames, 0, &wire.ConnectionUpdateSecret{Secret: []byte("secret"), Reason: "rotation"})
	}
	h.feed(frames)
	return h
}

func TestOverlappingSecretUpdatesEachGetAResponse(t *testing.T) {
	got := methods(t, updateSecrets(t, pendingSecretsMax).said())
	if strings.Count(got, "ConnectionUpdateSecretOk") != pendingSecretsMax || strings.Contains(got, "ConnectionClose") {
		t.Errorf("got %s, want %d confirmations", got, pendingSecretsMax)
	}
}

func TestTooManyPendingSecretUpdatesCloseTheConnection(t *testing.T) {
	if got := updateSecrets(t, pendingSecretsMax+1).closeReason(); got == nil || got.Code != wire.ResourceError {
		t.Errorf("got %+v, want RESOURCE_ERROR", got)
	}
}
