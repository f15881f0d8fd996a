package settings

// Unlike Kafka, Trine flushes a record before it acknowledges it with acks=all, unless one of the flush settings is set on
// the topic or on the brokers. Any value counts, so Kafka's own default selects Kafka's behavior.
const (
	flushMessages       = "flush.messages"
	flushInterval       = "flush.ms"
	brokerFlushMessages = "log.flush.interval.messages"
	brokerFlushInterval = "log.flush.interval.ms"
)

// IsFlush reports whether a setting of topics or brokers replaces the default flush policy if it has any value.
func IsFlush(name string) bool {
	return name == flushMessages || name == flushInterval || name == brokerFlushMessages || name == brokerFlushInterval
}

// flushesByDefault reports whether the default flush policy applies to a topic with the given settings of its own.
func (b *Broker) flushesByDefault(written map[string]string) bool {
	_, hasCount := written[flushMessages]
	_, hasInterval := written[flushInterval]
	return b.SafeDefaults && !hasCount && !hasInterval && b.IsDefault(brokerFlushMessages) && b.IsDefault(brokerFlushInterval)
}

// withFlushDefault changes a setting's values so that they describe the default flush policy as a flush after each record.
// A tool that writes all values back then does not turn flushing off.
func (b *Broker) withFlushDefault(values []Value, written map[string]string) []Value {
	if len(values) > 0 && values[0].Name == brokerFlushMessages && b.flushesByDefault(written) {
		values[0].Value = "1"
	}
	return values
}

// WithoutDefaultFlush returns the settings with which to describe a topic if an operator has turned off the flush of one
// of its partitions.
func (b *Broker) WithoutDefaultFlush() *Broker {
	unflushed := *b
	unflushed.SafeDefaults = false
	return &unflushed
}
