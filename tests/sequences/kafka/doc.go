// Package kafka compares generated sequences of Kafka requests on two brokers, with the harness in
// tests/support/sequence. The real broker is Kafka 4.2.
//
// A script is about records and transactions (records_test.go), compaction (compaction_test.go), a consumer group
// (groups_test.go) or a share group (shares_test.go). One kind of session runs the commands of all four.
// rules_test.go lists the accepted differences.
//
//	KAFKA_VERSION=4.2.0 bench/peers/kafka/kafka install
//	go test -tags full -run AgreeWithPeer ./tests/sequences/kafka
package kafka
