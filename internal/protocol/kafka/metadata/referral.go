package metadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	corewire "trine/internal/core/wire"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// A cluster that is not the primary passes Metadata requests to the primary. Both have the same cluster ID and topic
// IDs, so to a client the answer looks as if the brokers had moved to other addresses. The answer is never built
// locally: the standby's leader epochs are unrelated to the primary's, and a client that has seen a higher epoch
// ignores the real leader.

// referredRequest is a Metadata request on its way to the primary.
type referredRequest struct {
	Listener string
	Version  int32
	Body     []byte
}

func (r *referredRequest) fields(c *corewire.Coder) {
	c.Text(1, &r.Listener)
	corewire.Int(c, 2, &r.Version)
	c.Bytes(3, &r.Body)
}

// refer replies with the primary's metadata.
func (s *Service) refer(r *conn.Request, req *kmsg.MetadataRequest) {
	refer := s.roster.Referral()
	if refer == nil {
		r.TurnAway()
		return
	}
	request := corewire.Append(nil, (&referredRequest{r.Client().Listener(), int32(req.Version), req.AppendTo(nil)}).fields)
	go func() { // refer has a timeout
		resp := conn.ResponseTo[*kmsg.MetadataResponse](req)
		body, host, err := refer(context.Background(), env.Listener, request)
		if err == nil {
			err = resp.ReadFrom(body)
		}
		r.Resume(func() {
			if err != nil {
				s.node.Log.Debug("failed to get the primary's metadata", "client", r.Client().Host(), "err", err)
				r.TurnAway()
			} else if !r.Client().Stopping() {
				replyReferred(r, req, resp, host)
			}
		})
	}()
}

func replyReferred(r *conn.Request, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse, host string) {
	for i := range resp.Brokers {
		resp.Brokers[i].Host = cmp.Or(resp.Brokers[i].Host, host)
	}
	for i := range resp.Topics { // the ID of a topic that only the primary knows has passed the permission check
		if t := &resp.Topics[i]; len(req.Topics) > 0 && t.Topic != nil && r.Client().DeniedTopic(auth.Describe, *t.Topic) {
			denied := kmsg.NewMetadataResponseTopic()
			denied.ErrorCode, denied.TopicID = errcode.TopicAuthorizationFailed, t.TopicID
			*t = denied
		}
	}
	// Only the primary creates a missing topic, so the client must not ask here again.
	creates := slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == errcode.LeaderNotAvailable })
	r.Reply(resp)
	if creates {
		r.TurnAway()
	}
}

// AnswerReferral answers a Metadata request from the other cluster, which has checked the client's permissions. The caller
// has synchronized this node's metadata. A broker that advertises no host has an empty one in the response.
func (s *Service) AnswerReferral(api *conn.API, request []byte) ([]byte, error) {
	var referred referredRequest
	if err := corewire.Decode(request, referred.fields); err != nil {
		return nil, err
	}
	if referred.Version < int32(api.Min) || referred.Version > int32(api.Max) {
		return nil, fmt.Errorf("version %d of Metadata is not supported", referred.Version)
	}
	decoded, err := api.Decode(int16(referred.Version), referred.Body)
	if err != nil {
		return nil, err
	}
	req, codes := decoded.(*kmsg.MetadataRequest), map[string]int16{}
	for _, t := range req.Topics {
		if t.Topic != nil && s.creates(req) {
			codes[*t.Topic] = errcode.LeaderNotAvailable // if it is missing
		}
	}
	brokers := conn.ListBrokers(s.node.Cluster().Nodes(), referred.Listener, "")
	if len(brokers) == 0 {
		return nil, errors.New("no node has the listener " + referred.Listener)
	}
	return s.response(req, brokers, nil, codes, func(*topics.Topic) {}).AppendTo(nil), nil
}
