package metrics

import (
	"context"
	"maps"
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/util/prom"
)

// streamErrorNames holds RabbitMQ's metric name for each response code of the stream protocol that it counts.
var streamErrorNames = map[wire.Code]string{
	wire.StreamDoesNotExist:         "stream_does_not_exist",
	wire.SubscriptionIDExists:       "subscription_id_already_exists",
	wire.SubscriptionIDDoesNotExist: "subscription_id_does_not_exist",
	wire.StreamExists:               "stream_already_exists",
	wire.StreamNotAvailable:         "stream_not_available",
	wire.MechanismNotSupported:      "sasl_mechanism_not_supported",
	wire.AuthenticationFailure:      "authentication_failure",
	wire.SaslError:                  "sasl_error",
	wire.SaslChallenge:              "sasl_challenge",
	wire.LoopbackFailure:            "sasl_authentication_failure_loopback",
	wire.VirtualHostAccessFailure:   "vhost_access_failure",
	wire.UnknownFrame:               "unknown_frame",
	wire.FrameTooLarge:              "frame_too_large",
	wire.InternalError:              "internal_error",
	wire.AccessRefused:              "access_refused",
	wire.PreconditionFailed:         "precondition_failed",
	wire.PublisherDoesNotExist:      "publisher_does_not_exist",
}

// streamErrors adds the number of errors that were sent to stream clients.
func (m *Metrics) streamErrors(p *prom.Page) {
	if m.o.StreamErrors == nil {
		return
	}
	for _, code := range slices.Sorted(maps.Keys(streamErrorNames)) {
		name := streamErrorNames[code]
		p.Family(globalPrefix+"stream_error_"+name+"_total", prom.Counter, "Stream protocol responses with the error "+name+".")
		p.Add(protocolLabel(model.Stream), float64(m.o.StreamErrors(code)))
	}
}

// lagTimeout is how long a scrape waits for the leaders of streams.
const lagTimeout = time.Second

// streamLag adds the highest lag of this node's stream protocol consumers, overall or for each stream.
func (m *Metrics) streamLag(ctx context.Context, p *prom.Page, prefix string, selected all, aggregate bool) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	highest := map[string]int64{}
	if aggregate {
		highest[""] = 0
	}
	for _, c := range m.f.StreamConsumers(ctx) {
		labels := ""
		if !aggregate {
			labels = prom.Labels("vhost", c.VHost, "queue", c.Queue)
		}
		if selected.has(c.VHost, c.Queue) {
			highest[labels] = max(highest[labels], c.Lag)
		}
	}
	p.Family(prefix+"stream_consumer_max_offset_lag", prom.Gauge, "Highest lag of a stream protocol consumer, in messages.")
	for _, labels := range slices.Sorted(maps.Keys(highest)) {
		p.Add(labels, float64(highest[labels]))
	}
}
