package nodes

// NeverFlush is Kafka's default of flush.messages. A topic that sets it acknowledges records without a flush.
const NeverFlush = "9223372036854775807"
