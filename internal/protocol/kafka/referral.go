package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	corewire "trine/internal/core/wire"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/wire"
	"trine/internal/service/auth"
)

// A cluster that is not the primary passes Metadata requests to the primary. Both have the same cluster ID and topic
// IDs, so to a client the answer looks as if the brokers had moved to other addresses. The answer is never built
// locally: the standby's leader epochs are unrelated to the primary's, and a client that has seen a higher epoch
// ignores the real leader.

var _ socket.Referrer = (*Conn)(nil)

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

// Refers implements socket.Referrer.
func (c *Conn) Refers() bool { return c.referred && c.f.cfg.Roster.Suspended() != "" }

// servedInReferral reports whether a cluster that refers its clients answers a request.
func servedInReferral(key kmsg.Key) bool {
	return key == kmsg.Metadata || key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

// turnAway closes the connection without an answer. A client may keep using a connection for a broker ID whose
// address has changed, and connects to the new address only then.
func (c *Conn) turnAway() {
	c.pending = nil
	c.Shut(c.w.Now())
}

// referMetadata answers with the primary's metadata.
func (c *Conn) referMetadata(r *request, q *kmsg.MetadataRequest) {
	refer := c.f.cfg.Roster.Referral()
	if refer == nil {
		c.turnAway()
		return
	}
	request := corewire.Append(nil, (&referredRequest{c.listener, int32(q.Version), q.AppendTo(nil)}).fields)
	go func() { // refer has a timeout
		a := answerTo[*kmsg.MetadataResponse](q)
		body, host, err := refer(context.Background(), Name, request)
		if err == nil {
			err = a.ReadFrom(body)
		}
		c.later(func() {
			if err != nil {
				c.f.log.Debug("failed to get the primary's metadata", "client", c.remote(), "err", err)
				c.turnAway()
			} else if !c.shut {
				c.replyReferred(r, q, a, host)
			}
		})
	}()
}

func (c *Conn) replyReferred(r *request, q *kmsg.MetadataRequest, a *kmsg.MetadataResponse, host string) {
	for i := range a.Brokers {
		a.Brokers[i].Host = cmp.Or(a.Brokers[i].Host, host)
	}
	for i := range a.Topics { // the ID of a topic that only the primary knows has passed the permission check
		if t := &a.Topics[i]; len(q.Topics) > 0 && t.Topic != nil && c.denies(auth.Describe, *t.Topic, nil) {
			denied := kmsg.NewMetadataResponseTopic()
			denied.ErrorCode, denied.TopicID = errcode.TopicAuthorizationFailed, t.TopicID
			*t = denied
		}
	}
	// Only the primary creates a missing topic, so the client must not ask here again.
	creates := slices.ContainsFunc(a.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == errcode.LeaderNotAvailable })
	if r.reply(a); creates {
		c.turnAway()
	}
}

// answerReferral answers a referredRequest from the other cluster, which has checked the client's permissions. The
// caller has synchronized this node's metadata. A broker that advertises no host has an empty one in the answer.
func (f *Front) answerReferral(request []byte) ([]byte, error) {
	var r referredRequest
	if err := corewire.Decode(request, r.fields); err != nil {
		return nil, err
	}
	if api := f.api(kmsg.Metadata); r.Version < int32(api.min) || r.Version > int32(api.max) {
		return nil, fmt.Errorf("version %d of Metadata is not supported", r.Version)
	}
	q := kmsg.NewPtrMetadataRequest()
	if q.SetVersion(int16(r.Version)); q.IsFlexible() {
		if err := wire.CheckShape(kmsg.Metadata, q.Version, r.Body); err != nil {
			return nil, err
		}
	}
	if err := q.ReadFrom(r.Body); err != nil {
		return nil, err
	}
	codes := map[string]int16{}
	if f.brokers.Now().Bool(settings.AutoCreate) && (q.AllowAutoTopicCreation || q.Version < 4) {
		for _, t := range q.Topics {
			if t.Topic != nil {
				codes[*t.Topic] = errcode.LeaderNotAvailable // if it is missing
			}
		}
	}
	c := &Conn{f: f, listener: r.Listener}
	a := c.metadataAnswer(q, asksForAll(q), nil, codes)
	if len(a.Brokers) == 0 {
		return nil, errors.New("no node has the listener " + r.Listener)
	}
	return a.AppendTo(nil), nil
}
