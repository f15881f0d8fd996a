// Package stats counts the messages that RocketMQ clients send and receive, by topic and consumer group, over the
// last minute, hour and day. Package admin reports these statistics to RocketMQ's tools. [Figures] holds those of a
// node, and [Broker] those of one broker name.
package stats
