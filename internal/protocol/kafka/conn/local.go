package conn

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/env"
	"trine/internal/service/auth"
)

// localWire is the connection of a request that came through the HTTP API.
type localWire struct {
	*socket.Socketless
	ctx context.Context
}

// Refused records a missing permission.
func (w localWire) Refused(r events.Refusal) {
	if r.Remedy != nil {
		auth.RecordRefusal(w.ctx, w.Info().Remote.String(), r)
	}
}

// Do serves one request for a user who has logged in elsewhere, with the same permission checks and quotas as on a
// connection. The request's version must be set.
func (s *Server) Do(ctx context.Context, who auth.Principal, client socket.Info, req kmsg.Request) (kmsg.Response, error) {
	encoded := kmsg.NewRequestFormatter(kmsg.FormatterClientID("trine")).AppendRequest(nil, req, 1)
	if encoded == nil {
		return nil, core.Fail(kmsg.NameForKey(req.Key()), core.Invalid, "%v", errLongString)
	}
	w := socket.NewSocketless(client, s.node.Now)
	c := s.newConn(env.Listener, localWire{w, ctx})
	c.session.Enter(who)
	defer w.Close(c)
	w.Feed(c, encoded)
	const headerSize = 8 // the size and the correlation ID
	var frame []byte
	for len(frame) < headerSize || len(frame) < 4+int(binary.BigEndian.Uint32(frame)) {
		var err error
		if frame, err = w.Await(ctx, c, frame); err != nil {
			return nil, err
		}
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	body := frame[headerSize:]
	if resp.IsFlexible() {
		body = body[1:] // the header's empty list of tagged fields
	}
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("decode %s response: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}
