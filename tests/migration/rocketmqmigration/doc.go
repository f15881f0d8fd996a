// Package rocketmqmigration tests the procedure in docs/rocketmq/MIGRATION.md against Apache RocketMQ, while Java and
// Go clients produce and consume.
//
// The tests are not part of any tier. The clients keep their default intervals, so a run takes about ten minutes:
//
//	bench/peers/rocketmq/rocketmq install 5.3.3 4.9.7
//	go test -v -timeout 30m -tags full ./tests/migration/rocketmqmigration
//
// Set ROCKETMQ_VERSION=4.9.7 to migrate from that release instead of 5.3.3.
package rocketmqmigration
