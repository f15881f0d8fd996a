// Package sharing lets clients of one protocol use a log that belongs to another's.
//
// A topic or stream queue has an owner: the protocol by which it was made. Its operator may
// share it with others, under the same name or one that they can say. Each of those then
// shows it by its own idiom, as long as it is there:
//
//	Kafka      a topic, a partition for each log
//	RocketMQ   a topic, a queue for each log
//	AMQP       one log: a stream queue; several: a super stream, NAME with NAME-0, NAME-1, …
//
// What is kept, for how long and in how many copies is the owner's alone, and so is its end.
// Each protocol's clients write into the same logs (package plain says what the others see of
// that), and where they have read to is their own.
//
// A document says what a protocol's clients are shown, JSON of version 1:
//
//	share/PROTOCOL/NAME   type View
//
// Every front end follows those of its own protocol (Follow), and keeps them in line with the
// owner's logs: where that adds some they are added, and with the last of them the document
// goes.
package sharing
