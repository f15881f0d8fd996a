// Package topics provides `trine topic` ([Topic]), which manages the topics of Kafka and RocketMQ, and reads and
// writes their messages. The create, alter and delete commands are in createalter.go, and list and purge in topics.go.
package topics
