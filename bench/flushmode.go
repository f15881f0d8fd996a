package main

// flushMode selects whether Kafka's acks=all and RocketMQ's SEND_OK wait for a flush. It does not affect RabbitMQ's
// protocols, or Trine's DLedger mode.
type flushMode string

const (
	unflushed    flushMode = "unflushed" // as in Kafka and RocketMQ by default; Trine is configured to match
	flushed      flushMode = "flushed"   // both brokers are configured to flush
	defaultFlush flushMode = "defaults"  // neither is configured, so only Trine flushes
)

// Kafka broker settings, which Trine accepts too. The interval is Kafka's default.
const (
	kafkaFlushed   = "log.flush.interval.messages=1"
	kafkaUnflushed = "log.flush.interval.ms=9223372036854775807"
)

// trineEnv returns the environment variables that select the mode on Trine's nodes.
func (m flushMode) trineEnv() []string {
	switch m {
	case flushed:
		return []string{"TRINE_KAFKA_SETTINGS=" + kafkaFlushed, "TRINE_ROCKETMQ_FLUSH=sync"}
	case unflushed:
		return []string{"TRINE_KAFKA_SETTINGS=" + kafkaUnflushed, "TRINE_ROCKETMQ_FLUSH=async"}
	}
	return nil
}

// flushMode returns the mode of a row, which may be nil. Unless the row has one, both brokers get equal settings.
func (o *options) flushMode(r *row) flushMode {
	switch {
	case r != nil && r.flush != "":
		return r.flush
	case r != nil && r.layout == flushingBroker:
		return flushed
	case o.trineDefaults:
		return defaultFlush
	}
	return unflushed
}

// describe returns a sentence for a report whose rows have the mode unless they specify another.
func (m flushMode) describe() string {
	if m == defaultFlush {
		return "Trine has its default settings, so unlike Kafka and RocketMQ it flushes before acks=all and SEND_OK."
	}
	return "Trine is configured not to flush before acks=all and SEND_OK, like Kafka and RocketMQ, except with DLedger or synchronous flush."
}
