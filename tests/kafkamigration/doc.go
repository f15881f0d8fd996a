// Package kafkamigration tests links from Kafka between real processes. In the full tier, the source is a second Trine
// cluster.
//
// The test of the procedure in docs/MIGRATION-KAFKA.md against Apache Kafka is not part of any tier. Run it with:
//
//	bench/peers/kafka/kafka install
//	go test -v -timeout 20m -tags full,kafka -run ApacheKafka ./tests/kafkamigration
package kafkamigration
