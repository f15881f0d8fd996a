// Package settings implements Kafka's topic, broker and group configuration: the names, types, defaults and
// validation errors, and the effect of each setting on a stream. Start with [Topic] and [Broker]. A topic's setting
// comes from the first of these sources that defines it:
//
//	the topic ──▶ the dynamic default for all brokers ──▶ the node's configuration ──▶ Kafka's default
//
// Kafka's defaults are in the tables of topic.go and broker.go, and nodeconfig.go holds the node's configuration.
// [BrokerStore] and [GroupStore] hold a node's copy of the dynamic settings in the cluster metadata. The Kafka front
// end decides when a change takes effect.
package settings
