package amqp091

import (
	"slices"
	"testing"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
)

func TestPublishAllReportsTheOutcomeOfEachMessage(t *testing.T) {
	b := newBacklog(t, socket.NodeBytesMax)
	b.fill("open", nil, 0, nil)
	b.fill("full", wire.Table{}.PutInt("x-max-length", 0).PutString("x-overflow", "reject-publish"), 0, nil)
	outcomes := map[string]bulk.Outcome{"open": bulk.Acknowledged, "missing": bulk.NotStored, "full": bulk.Unknown}
	for _, keys := range [][]string{
		{"open", "open", "open"},
		{"missing", "open", "missing", "missing", "open"},
		{"open", "full", "open", "missing", "full", "open", "open", "missing"},
	} {
		var messages []LocalMessage
		var want []bulk.Outcome
		for _, key := range keys {
			messages, want = append(messages, LocalMessage{Key: key, Properties: wire.NoProperties}), append(want, outcomes[key])
		}
		results := &bulk.Results{Outcomes: make([]bulk.Outcome, len(keys))}
		ok := b.PublishAll(b.ctx, "", messages, 0, results)
		if !slices.Equal(results.Outcomes, want) || ok == slices.Contains(keys, "missing") {
			t.Errorf("%v: outcomes are %v, want %v (ok is %t, error is %v)", keys, results.Outcomes, want, ok, results.Err())
		}
	}
}

// A recent history exchange stores a message that it returns, so the confirmation does not follow the return immediately.
func TestPublishAllReportsReturnsOfARecentHistoryExchange(t *testing.T) {
	b := newBacklog(t, socket.NodeBytesMax)
	b.call(&wire.ExchangeDeclare{Exchange: "history", Type: "x-recent-history"})
	messages := slices.Repeat([]LocalMessage{{Properties: wire.NoProperties}}, 3)
	results := &bulk.Results{Outcomes: make([]bulk.Outcome, len(messages))}
	ok := b.PublishAll(b.ctx, "history", messages, 0, results)
	if want := slices.Repeat([]bulk.Outcome{bulk.NotStored}, len(messages)); ok || !slices.Equal(results.Outcomes, want) {
		t.Errorf("outcomes are %v, want %v (ok is %t, error is %v)", results.Outcomes, want, ok, results.Err())
	}
}

func TestPublishAllReportsARefusalWithoutItsReplyCode(t *testing.T) {
	b := newBacklog(t, socket.NodeBytesMax)
	results := &bulk.Results{Outcomes: make([]bulk.Outcome, 1)}
	b.PublishAll(b.ctx, "missing", []LocalMessage{{Properties: wire.NoProperties}}, 0, results)
	if err, want := results.Err(), "no exchange 'missing' in vhost '/'"; err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
}
