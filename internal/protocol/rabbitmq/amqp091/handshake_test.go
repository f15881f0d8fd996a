package amqp091

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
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

// tokenGate records the tokens that it verifies, and accepts all but one.
type tokenGate struct {
	acl.Guest
	refused  string
	verified []string
}

func (*tokenGate) OAuth() *oauth.Verifier { return new(oauth.Verifier) }

func (g *tokenGate) LoginToken(_ context.Context, token string, _ socket.Info) (auth.Principal, error) {
	g.verified = append(g.verified, token)
	if token == g.refused {
		return auth.Principal{}, errors.New("invalid signature")
	}
	return auth.Principal{User: "guest", Token: &oauth.Token{Name: "guest", Expires: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)}}, nil
}

func TestOverlappingTokensAreVerifiedInOrderUntilOneIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens := []string{"eyJh.login.x", "eyJh.first.x", "eyJh.second.x", "eyJh.refused.x", "eyJh.late.x"}
		gate, h := &tokenGate{refused: tokens[3]}, &hand{b: fronttest.New()}
		defer h.b.Close()
		h.conn = New(h.b, Options{Gate: gate, Clock: h.b.Now, Log: slog.New(slog.DiscardHandler)}).Open(h)
		send := func(frames []byte, all ...wire.Method) {
			for _, m := range all {
				frames = wire.AppendMethod(frames, 0, m)
			}
			h.feed(frames)
			for range tokens { // each verification runs in its own goroutine
				synctest.Wait()
				h.rest()
			}
		}
		send(slices.Clone(wire.ProtocolHeader[:]), &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00\x00" + tokens[0])})
		send(nil, &wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131072}, &wire.ConnectionOpen{VHost: "/"})
		h.said()

		var updates []wire.Method
		for _, token := range tokens[1:] {
			updates = append(updates, &wire.ConnectionUpdateSecret{Secret: []byte(token)})
		}
		send(nil, updates...)
		if want := tokens[:4]; !slices.Equal(gate.verified, want) {
			t.Errorf("verified %v, want %v", gate.verified, want)
		}
		if got := methods(t, h.said()); strings.Count(got, "ConnectionUpdateSecretOk") != 2 || !strings.Contains(got, "ConnectionClose") {
			t.Errorf("got %s, want two confirmations and a close", got)
		}
	})
}
