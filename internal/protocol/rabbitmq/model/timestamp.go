package model

// TimestampSetting is the name in rabbitmq.conf of the setting that enables the timestamp interceptor.
const TimestampSetting = "message_interceptors.incoming.set_header_timestamp.overwrite"

// SetsTimestamps reports whether the timestamp interceptor is enabled. The result is for message.Encoder.ReceivedTime.
func (b *Broker) SetsTimestamps() bool { return b.opts.Timestamps.Enabled }

// setTimestamps applies the timestamp interceptor, if it is enabled. As in RabbitMQ, a returned message has its values,
// but a headers exchange does not route by them.
func (b *Broker) setTimestamps(m *Message) {
	t := b.opts.Timestamps
	if !t.Enabled {
		return
	}
	if m.Fields != nil {
		t.ApplyToFields(m.Fields, m.Now.Wall)
		m.Properties = m.Fields.Append(nil)
	}
	t.ApplyToRecord(&m.Record, m.Now.Wall)
}
