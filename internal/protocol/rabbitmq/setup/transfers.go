package setup

import (
	"net"

	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/transfer"
)

// startTransfers runs this node's share of the shovels and federation links. They need no AMQP listener.
func startTransfers(h *protocol.Host, a *amqp091.Front, loopbackUsers []string) *transfer.Supervisor {
	local := socket.Options{Name: "amqp", Open: a.Open, Budget: h.Budget, Work: h.Work, Clock: h.Clock, Log: h.Log,
		Events: h.HTTP.Events(), Roster: h.HTTP.Roster()}
	s := transfer.NewSupervisor(transfer.Options{Core: h.Core, View: a.View(), Gate: h.Gate, Policy: h.Outbound,
		Budget: h.Budget, Spool: &client.Spool{Dir: h.Data, Room: h.Room}, Events: h.HTTP.Events(), Log: h.Log,
		LoopbackUsers: loopbackUsers, Serve: func(l net.Listener) *socket.Server { return socket.Serve(l, local) }})
	s.Register(shovel.Kind, shovel.Shovels{Front: a, Log: h.Log}.Specs)
	federation.Register(a, s, h.Log)
	h.ClusterID() // must exist before the first upstream, because links use it in their names
	s.Start()
	h.Serving(s)
	return s
}
