// Package convert lets consumers of one protocol read messages that another protocol wrote. The front ends, backups
// and the message browser use it. Start with [Of] and [Batch].
//
// Records are stored as they were written, so a consumer of the same protocol sees every field. Protocol-specific
// fields are packed into one record header, which is named after the protocol. For other consumers, the record is
// converted on read to a "plain" record: a key, a value and text headers.
//
//	AMQP publisher ─────▶ record with the header amqp ───┐                 ┌─▶ Kafka consumer
//	Kafka producer ─────▶ record that is already plain ──┼─▶ Of ─▶ plain ──┼─▶ AMQP consumer
//	RocketMQ producer ──▶ record with the header rocket ─┘                 └─▶ RocketMQ consumer
//
// Each protocol's interop package implements the conversions from and to its own format. docs/SHARING.md lists how
// the fields are mapped.
package convert
