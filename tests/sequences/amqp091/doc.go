// Package amqp091 compares generated sequences of AMQP 0-9-1 operations. Package tests/support/sequence describes the
// comparisons and their transcripts, and session_test.go has the commands.
//
//	go test -tags full -run 'Faults|Recorded' ./tests/sequences/amqp091 # with faults, and the recorded scripts
//	go test -tags full -run PreviousRelease ./tests/sequences/amqp091
//	go test -tags full -run Peer ./tests/sequences/amqp091              # needs RabbitMQ 4.2 and 3.10
package amqp091
