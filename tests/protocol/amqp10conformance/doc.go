// Package amqp10conformance compares Trine's AMQP 1.0 with recorded answers of RabbitMQ 4.3.
//
// The files in testdata contain scenarios and their transcripts. CI replays them against Trine. To check or
// record them with RabbitMQ, which is not part of any tier, run:
//
//	bench/peers/rabbitmq/rabbitmq install 4.3
//	go test -tags full -run RabbitMQ ./tests/protocol/amqp10conformance [-record]
//
// # Transcripts
//
// The first word of a line says what it is:
//
//	== NAME       starts a scenario, which has a virtual host of that name
//	# TEXT        a comment
//	COMMAND ...   a command from commands_test.go, on connection a; "b: COMMAND" uses connection b
//	< TEXT        a line that RabbitMQ answered; -record writes these
//	! NAME        Trine answers differently on purpose, for a reason in differences_test.go
//	~ TEXT        a line that Trine answers instead
//
// An answer starts with its link or connection. A link that is attached successfully prints nothing, unless it is
// verbose. "r #2" is the second delivery on link r, and "identical" means that its bare message and footer have the
// bytes that were sent.
//
// # Generated sequences
//
// The tests whose names contain "Sequences" run generated scripts with [trine/tests/support/sequence]. The scripts use
// the same commands, with the additions that sequencesession_test.go describes. To compare them with RabbitMQ, run:
//
//	go test -tags full -run Peer ./tests/protocol/amqp10conformance
//
// # Values
//
// Commands and answers write AMQP values as null, true, 5 (a long, or the type of its field), uint(5), "string",
// :symbol, binary("bytes"), [list], array(1 2), {key=value} and described(descriptor value). Composite types have named
// fields, as in source(address="q"). Sections are header(), annotations{}, properties(), application{}, data(""),
// value(), sequence([]) and footer{}. raw("hex") inserts bytes, and repeat("x" 300) is a long string.
//
// ${NAME} is the address that the broker returned for link NAME. ${reply-to} and ${location} are the last such values
// that were received.
package amqp10conformance
