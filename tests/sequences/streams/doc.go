// Package streams compares generated sequences of RabbitMQ's stream protocol. See [trine/tests/support/sequence] for the
// comparisons and the format of transcripts. To compare Trine with RabbitMQ, run:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	go test -tags full -run Peer ./tests/sequences/streams
//
// # Commands
//
// The first argument of each command is its connection, which is opened if necessary.
//
//	create C STREAM [ARGUMENT=VALUE...]     delete C STREAM        metadata C STREAM      stats C STREAM
//	createSuper C NAME PARTITIONS           deleteSuper C NAME     partitions C NAME      route C NAME KEY
//	publisher C ID STREAM [name=NAME]       deletePublisher C ID   sequence C STREAM NAME
//	store C STREAM NAME OFFSET              query C STREAM NAME
//	unsubscribe C ID                        credit C ID CHUNKS
//	close C                                 drop C                 mark C
//	publish C ID BODY ids=N,... [filter=VALUE] [batch=MESSAGES]
//	subscribe C ID STREAM from=START credit=CHUNKS [OPTION=VALUE...]
//
// START is first, last, next, an offset, or one of the times past, mark and future. The command mark sets that time.
// A subscription has these options:
//
//	filter=A,B unfiltered=true   its filter values, and whether messages without a value match
//	refilter=true                the client applies the filter again
//	group=NAME super=NAME        its group of single active consumers, and the super stream of its partition
//	resume=START                 its response when it is activated; "none" specifies no offset, and the default is from
//	manual=true                  the client does not renew the credit for each chunk until the next credit command
//	offsets=false                the results omit the offsets of messages
//
// The results list messages instead of chunks, because each broker forms its own chunks. As clients do, a subscription
// skips the messages of a chunk that precede the offset that it has requested.
package streams
