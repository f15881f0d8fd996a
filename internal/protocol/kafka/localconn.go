package kafka

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// localWire is the connection of a request that came through the HTTP API.
type localWire struct {
	*socket.Socketless
	ctx context.Context
}

// Refused records a missing permission. It skips DescribeConfigs, which the console sends for everyone who views a topic.
func (w localWire) Refused(r events.Refusal) {
	if r.Remedy != nil && r.Remedy.Operation != auth.DescribeConfigs.ACLName() {
		auth.RecordRefusal(w.ctx, w.Info().Remote.String(), r)
	}
}

// AskLocal carries out one request for somebody who has logged in elsewhere. The request's version must be set.
func AskLocal(ctx context.Context, f *Front, who auth.Principal, client socket.Info, q kmsg.Request) (
	kmsg.Response, error) {
	w := socket.NewSocketless(client, f.Clock())
	c := f.Enter(localWire{w, ctx}, who)
	defer w.Close(c)
	w.Feed(c, kmsg.NewRequestFormatter(kmsg.FormatterClientID("trine")).AppendRequest(nil, q, 1))
	var got []byte
	for {
		var err error
		if got, err = w.Await(ctx, c, got); err != nil {
			return nil, err
		}
		const head = 8 // the length, and the number that the request gave itself
		if len(got) < head || len(got) < 4+int(binary.BigEndian.Uint32(got)) {
			continue
		}
		a := q.ResponseKind()
		a.SetVersion(q.GetVersion())
		body := got[head:]
		if a.IsFlexible() {
			body = body[1:] // no tagged field stands before it
		}
		if err := a.ReadFrom(body); err != nil {
			return nil, fmt.Errorf("decode %s response: %w", kmsg.NameForKey(q.Key()), err)
		}
		return a, nil
	}
}
