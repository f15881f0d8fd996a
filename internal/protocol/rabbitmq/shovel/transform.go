package shovel

import (
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
)

const (
	forwardHeader   = "x-shovelled"
	timestampHeader = "x-shovelled-timestamp"
)

// keepsFormat reports whether AMQP 1.0 messages can be moved without a conversion, which requires that they stay in
// this cluster and that the shovel does not change their properties.
func (s *shovel) keepsFormat() bool {
	remote := func(u client.URI) bool { return !u.Local() }
	return !slices.ContainsFunc(s.Source.URIs, remote) && !slices.ContainsFunc(s.Dest.URIs, remote) &&
		len(s.properties) == 0 && !s.forwardHeaders && !s.timestampHeader
}

// transform returns the function that prepares a message for the destination.
func (s *shovel) transform(source, dest client.URI) func(*client.Message) bool {
	exchange, key := s.Dest.exchange, s.Dest.key
	if s.Dest.queue != nil {
		exchange, key = new(""), s.Dest.queue
	}
	edits := slices.Clone(s.properties)
	if s.forwardHeaders {
		hop := s.hop(source, dest)
		edits = append(edits, func(f *wire.Fields) { prependHop(f, hop) })
	}
	if s.timestampHeader {
		edits = append(edits, func(f *wire.Fields) {
			f.Flags |= wire.HasHeaders
			f.Headers = slices.Clip(f.Headers.Without(timestampHeader)).PutInt(timestampHeader, time.Now().Unix())
		})
	}
	return func(m *client.Message) bool {
		if exchange != nil {
			m.Exchange = *exchange
		}
		if key != nil {
			m.RoutingKey = *key
		}
		if len(edits) > 0 {
			var f wire.Fields
			_, _ = f.Read(m.Properties) // the client has validated them
			for _, edit := range edits {
				edit(&f)
			}
			m.Properties = f.Append(nil)
		}
		return true
	}
}

// hop returns this shovel's entry in the header x-shovelled.
func (s *shovel) hop(source, dest client.URI) wire.Table {
	t := wire.Table(nil).PutString("shovelled-by", s.front.UniqueName()).PutString("shovel-type", "dynamic").
		PutString("shovel-name", s.parameter.Name).PutString("shovel-vhost", s.parameter.VHost).
		PutString("src-uri", source.String()).PutString("dest-uri", dest.String())
	for _, setting := range []struct {
		name  string
		value *string
	}{
		{"src-queue", s.Source.queue}, {"src-exchange", s.Source.exchange}, {"src-exchange-key", s.Source.key},
		{"dest-queue", s.Dest.queue}, {"dest-exchange", s.Dest.exchange}, {"dest-exchange-key", s.Dest.key},
	} {
		if setting.value != nil {
			t = t.PutString(setting.name, *setting.value)
		}
	}
	return t
}

func prependHop(f *wire.Fields, hop wire.Table) {
	value, _ := f.Headers.Get(forwardHeader)
	earlier, _ := value.Array()
	hops := append(wire.Array(nil).PutTable(hop), earlier...)
	f.Flags |= wire.HasHeaders
	// Clip prevents appending into the properties that follow the headers in the received message.
	f.Headers = slices.Clip(f.Headers.Without(forwardHeader)).PutArray(forwardHeader, hops)
}
