// Package settings is what topics and brokers can be told: Kafka's names, kinds,
// defaults and refusals, and what they mean for a stream.
//
//	topic's own ──▶ for all brokers ──▶ how the node was started ──▶ Kafka's default
//
// The first that says something holds. It is pure: who keeps the values, and when they
// come into force, is the front end's business.
package settings
