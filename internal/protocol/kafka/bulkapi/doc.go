// Package bulkapi lets the HTTP API produce and show the records of Kafka topics, for trine produce, trine consume and the
// console.
//
// It sends Produce requests with acks=all through a local connection, so the permissions, quotas and validation are those of a
// Kafka client. Each partition has one batch in flight, which keeps the order of its messages.
package bulkapi
