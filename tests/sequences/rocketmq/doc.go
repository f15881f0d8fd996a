// Package rocketmq runs generated sequences of RocketMQ's remoting requests with the harness in
// tests/support/sequence. The real broker is RocketMQ 5.3.3:
//
//	bench/peers/rocketmq/rocketmq install
//	go test -tags full -run AgreeWithPeer ./tests/sequences/rocketmq
//
// A script uses one broker, the topics a and b, and the consumer groups g and h, which pull, p, which pops, and o, which
// pops in order. The table "commands" in session_test.go lists the commands.
package rocketmq
