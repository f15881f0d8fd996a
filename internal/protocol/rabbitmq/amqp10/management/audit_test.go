package management

import (
	"slices"
	"testing"

	"trine/internal/front/audit"
	"trine/internal/front/audit/audittest"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

type auditedWire struct {
	socket.Wire
	log *audit.Log
}

func (w auditedWire) AuditLog() (*audit.Log, string) { return w.log, "amqp" }

func TestEveryChangingRequestHasOneAuditRecord(t *testing.T) {
	s, log := newSession(t), &audit.Log{}
	records := audittest.Collect(t, log)
	client := s.channel.Client().Broker().ConnectLocal(auditedWire{s.wire, log}, nil, auth.Principal{User: "guest"}, "/")
	s.channel, _ = client.OpenChannel(1, channelHandler{})
	classified := []string{"GET /queues/*", "GET /bindings", "PUT /auth/*"} // these change no definition
	for _, c := range []struct {
		method, route, path string
		body                any
		record              string
	}{
		{"PUT", "/queues/*", "/queues/q", object{}, "queue.create q"},
		{"PUT", "/exchanges/*", "/exchanges/x", object{}, "exchange.create x"},
		{"POST", "/bindings", "/bindings", object{"source": "x", "destination_queue": "q", "binding_key": "k"}, "binding.create x"},
		{"DELETE", "/bindings/*", "/bindings/src=x;dstq=q;key=k;args=", nil, "binding.delete x"},
		{"DELETE", "/queues/*/messages", "/queues/q/messages", nil, "queue.purge q"},
		{"DELETE", "/queues/*", "/queues/q", nil, "queue.delete q"},
		{"DELETE", "/exchanges/*", "/exchanges/x", nil, "exchange.delete x"},
	} {
		classified = append(classified, c.method+" "+c.route)
		s.expect("2", c.method, c.path, c.body)
		records.Expect(t, c.method+" "+c.path, "guest "+c.record+" success")
	}
	for route, methods := range routes {
		for method := range methods {
			if !slices.Contains(classified, method+" "+route) {
				t.Errorf("%s %s is not classified as changing or not", method, route)
			}
		}
	}
}
