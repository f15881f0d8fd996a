// Package kafkamigration tests links from Kafka between real processes. In most tests, the source is a second Trine
// cluster.
//
// The tests against Apache Kafka run the commands in docs/kafka/MIGRATION.md. They also
// need kcat. Run them with:
//
//	bench/peers/kafka/kafka install
//	go test -v -timeout 20m -tags full -run ApacheKafka ./tests/migration/kafkamigration
package kafkamigration
