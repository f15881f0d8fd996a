package mqtt

import (
	"bytes"
	"testing"
	"time"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/memory"
)

func TestLeaderRefusesLargeRequestsUntilEarlierOnesAreAnswered(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		const size = 100_000
		account := n.server.broker.Budget().Account()
		account.SetBudget(2 * leaderCopies * size)
		var waiting []func([]byte, error)
		handle := n.server.assemble(func(_ *core.Stream, _ []byte, done func([]byte, error)) { waiting = append(waiting, done) })
		send := func(p piece) (refusal error) {
			handle(nil, codec.Append(nil, p.fields), func(_ []byte, err error) { refusal = err })
			return refusal
		}
		whole := piece{data: make([]byte, size)}
		n.expect("request within the limit", send(whole), nil)
		n.expect("first piece of the overdraft", send(piece{request: 1, more: true, data: []byte{1}, total: size}), nil)
		n.expect("further large request", send(whole), errUnavailable)
		n.expect("small request", send(piece{data: []byte{1}}), nil)
		waiting[0](nil, nil)
		n.expect("reserved after the answer", account.Used(memory.Replication), leaderCopies*size)
		pass(time.Duration(pieceTimeout) + 2*time.Second)
		n.expect("reserved after the sender has gone", account.Used(memory.Replication), 0)
	})
}

func TestSlowPiecesAreAssembled(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		var got string
		handle := n.server.assemble(func(_ *core.Stream, body []byte, done func([]byte, error)) {
			got = string(body)
			done(nil, nil)
		})
		const want = "abcd"
		for i := range want {
			p := piece{request: 1, offset: i, more: i+1 < len(want), data: []byte{want[i]}, total: len(want)}
			handle(nil, codec.Append(nil, p.fields), func(_ []byte, err error) { n.must(err) })
			pass(time.Duration(pieceTimeout) / 2)
		}
		n.expect("request", got, want)
		n.expect("reserved", n.server.broker.Budget().Account().Used(memory.Replication), 0)
	})
}

func TestLargeRetainedMessageWaitsForMemory(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		account := n.server.broker.Budget().Account()
		all, _ := account.TryReserve(memory.Forwarding, account.Limit(memory.Forwarding))
		overdraft, _ := account.TryReserve(memory.Forwarding, account.Limit(memory.Forwarding))
		c := n.open("camera")
		c.write(&wire.Publish{Topic: "image", QoS: 1, PacketID: 1, Retain: true, Payload: bytes.Repeat([]byte("x"), 2*pieceBytesMax)})
		pass(time.Second)
		n.expect("waiting reservations", account.Waiting(memory.Forwarding), 1)
		c.ping()
		all.Release()
		overdraft.Release()
		c.want("PUBACK 1")
		pass(0)
		n.expect("reserved by the sender", account.Used(memory.Forwarding), 0)
		n.expect("reserved by the leader", account.Used(memory.Replication), 0)
	})
}
