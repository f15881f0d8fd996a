// Package transactions provides `trine transaction` ([Transaction]), which lists and aborts Kafka's open transactions
// and RocketMQ's pending half messages.
package transactions
