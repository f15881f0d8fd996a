package proxy

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/uptime"
)

// EndTransaction commits a transaction's message or rolls it back. Its id is where that message waits.
func (s *Server) EndTransaction(ctx context.Context, ask *v2.EndTransactionRequest) (*v2.EndTransactionResponse, error) {
	c, refused := s.caller(ctx)
	if refused != nil {
		return &v2.EndTransactionResponse{Status: refused}, nil
	}
	_, physical, err := wire.ParseMessageID([]byte(ask.TransactionId))
	if err != nil {
		return &v2.EndTransactionResponse{Status: status(v2.Code_INVALID_TRANSACTION_ID, "transaction id is invalid")}, nil
	}
	how := 0 // not known: it is asked again
	switch ask.Resolution {
	case v2.TransactionResolution_COMMIT:
		how = wire.SysCommit
	case v2.TransactionResolution_ROLLBACK:
		how = wire.SysRollback
	}
	_, offset := wire.PhysicalParts(physical)
	session := c.remote()
	r := session.request(wire.EndTransaction)
	r.w.Str("producerGroup", s.topicName(ask.Topic))
	r.w.Int("tranStateTableOffset", offset)
	r.w.Int("commitLogOffset", physical)
	r.w.Int("commitOrRollback", int64(how))
	r.w.Bool("fromTransactionCheck", ask.Source == v2.TransactionSource_SOURCE_SERVER_CHECK)
	r.w.Str("msgId", ask.MessageId)
	r.w.Str("transactionId", ask.MessageId)
	if err := session.ask(ctx, r); err != nil {
		return &v2.EndTransactionResponse{Status: failed(err)}, nil
	}
	defer r.free()
	return &v2.EndTransactionResponse{Status: outcome(r)}, nil
}

// asked takes a request of the broker's to this client, and passes on what clients of this protocol know.
// The session's lock is held.
func (c *client) asked(frame []byte) {
	var ask wire.Command
	if ask.Parse(frame) != nil || ask.IsAnswer() {
		return
	}
	go c.pass(&ask) // commands are sent under another lock
}

// checkWait is how long a transaction check waits behind other commands. The broker has counted it, so it must not be
// dropped merely because many are due at once.
const checkWait = 10 * time.Second

func (c *client) pass(ask *wire.Command) {
	switch ask.Code {
	case wire.CheckTransaction:
		m, _, err := wire.ParseMessage(ask.Body)
		if err != nil {
			c.s.o.Log.Error("failed to decode transactional message", "front", Name, "err", err)
			return
		}
		half := shown(&m)
		half.Topic = c.publishedAs(string(m.Topic))
		c.commandWithin(checkWait, &v2.TelemetryCommand{Status: ok(), Command: &v2.TelemetryCommand_RecoverOrphanedTransactionCommand{
			RecoverOrphanedTransactionCommand: &v2.RecoverOrphanedTransactionCommand{Message: half,
				TransactionId: ask.Str("offsetMsgId")}}})
	case wire.UnsubscribedLite:
		c.command(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_NotifyUnsubscribeLiteCommand{
			NotifyUnsubscribeLiteCommand: &v2.NotifyUnsubscribeLiteCommand{LiteTopic: ask.Str("liteTopic")}}})
	case wire.ConsumerRunningInfo:
		c.question(ask, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_PrintThreadStackTraceCommand{
			PrintThreadStackTraceCommand: &v2.PrintThreadStackTraceCommand{Nonce: itoa(int64(ask.Opaque))}}})
	case wire.ConsumeDirectly:
		if m, _, err := wire.ParseMessage(ask.Body); err == nil {
			c.question(ask, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_VerifyMessageCommand{
				VerifyMessageCommand: &v2.VerifyMessageCommand{Nonce: itoa(int64(ask.Opaque)), Message: shown(&m)}}})
		}
	default:
		if !ask.IsOneway() {
			c.reply(ask, wire.NotSupported, "this request is not supported for gRPC clients", nil)
		}
	}
}

// questions are requests of the broker's that the client is to answer, by their nonces.
type questions struct {
	mu   sync.Mutex
	open map[string]openQuestion
}

type openQuestion struct {
	ask  *wire.Command
	sent time.Time
}

const questionsMax = 100

func (c *client) question(ask *wire.Command, cmd *v2.TelemetryCommand) {
	c.questions.mu.Lock()
	full := len(c.questions.open) >= questionsMax
	if !full {
		if c.questions.open == nil {
			c.questions.open = map[string]openQuestion{}
		}
		c.questions.open[itoa(int64(ask.Opaque))] = openQuestion{ask, uptime.Now()}
	}
	c.questions.mu.Unlock()
	if full || !c.command(cmd) {
		c.reply(ask, wire.SystemError, "the client is busy or not reachable; retry later", nil)
	}
}

// answered passes on what the client answered to a question.
func (c *client) answered(nonce, stack string, st *v2.Status) {
	c.questions.mu.Lock()
	ask, sent := c.questions.open[nonce].ask, c.questions.open[nonce].sent
	delete(c.questions.open, nonce)
	c.questions.mu.Unlock()
	if ask == nil {
		return
	}
	var body any
	if ask.Code == wire.ConsumerRunningInfo {
		body = map[string]any{"jstack": stack, "properties": map[string]string{}, "subscriptionSet": []any{},
			"mqTable": map[string]any{}, "statusTable": map[string]any{}}
	} else {
		result := "CR_SUCCESS"
		if st.GetCode() != v2.Code_OK {
			result = "CR_LATER"
		}
		body = map[string]any{"order": false, "autoCommit": true, "consumeResult": result, "remark": st.GetMessage(),
			"spentTimeMills": uptime.Since(sent).Milliseconds()}
	}
	c.reply(ask, wire.Success, "", body)
}

// reply answers a request of the broker's.
func (c *client) reply(ask *wire.Command, code int, remark string, body any) {
	var w wire.Writer
	w.Answer(ask.Form, ask.Opaque, code, strings.ToValidUTF8(remark, "?"))
	w.Body()
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return
		}
		w.B = append(w.B, b...)
	}
	w.End()
	c.remote().say(w.B)
}
