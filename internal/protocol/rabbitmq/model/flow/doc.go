// Package flow decides when a published message waits, when it is refused, and when a connection is not read. Each
// connection has a [Conn], and they share a [Node]. Start with [Conn.Publish].
//
// # Why a message waits
//
// A message is confirmed if its publisher learns the result, and otherwise unconfirmed. A blocked connection has been
// sent connection.blocked or its equivalent. The table lists each cause with its file, its effect and its end.
//
//	Cause                          Effect                                  Ends when
//
//	The connection or the node     The socket is not read. If the node     appends have their results, or
//	has too many unstored bytes    lacks memory for 1 s, the connection    are set aside
//	(charge.go, package socket)    is blocked.
//
//	A queue is slow, is failing    Its messages are set aside: they count  the queue stores them, or the
//	over or is down                toward a limit of the queue instead of  core's time limit fails them
//	(stall.go)                     stopping the connection. At that limit,
//	                               a queue that is down refuses messages.
//	                               Any other slows its publishers down.
//
//	A queue's only disk is full    The connection is blocked. Confirmed    the disk has space; deleting the
//	(alarm.go, parking.go)         messages are refused. Others are        queue drops what was parked
//	                               parked, and the socket is not read.
//
//	The only replica of a durable  Confirmed messages are refused at once. its node returns
//	queue is down (node.go)        Others are set aside.
//
//	Every disk is full             The connection is blocked.              any disk has space
//	(alarm.go)
//
//	A replica is low on memory     A connection without consumers is       the shortage ends, or the queue
//	for the queue's backlog        blocked and not read, unless the queue  gains consumers
//	(alarm.go, growth.go)          has consumers and does not grow.
//
//	A replica has no memory left   As for a full disk, but a connection    the shortage ends, or 0.5 s after
//	for the queue's backlog        with consumers is read until it has     memory is only low and the
//	(alarm.go, parking.go)         parked 4 MiB for the queue.             previous row does not apply
//
//	Open transactions need more    The socket is not read.                 the memory is granted; after 5
//	memory (transaction.go)                                                minutes, the connection is closed
//
// Package model has two other waits. It delays routing while the metadata or a permission is uncertain, and repeats
// refused messages for the publishers that request it (Publisher.RetryRefused). The flow control of consumers is in its
// delivery.go and buffer.go.
//
// # Invariants
//
//   - A connection's messages for one queue keep their order. Messages that are set aside stay in the core, and
//     [Conn.Publish] lets no message overtake a parked one.
//   - Publish drops an unconfirmed message only if its queue is deleted or is down and at its limit, or if the socket
//     closes while it is not read because of that parked message. The last two cases are logged.
//   - A submitted append is charged to its connection or to its stalled queue until [Conn.Finish]. After the socket has
//     closed, the connection's charges count toward the node's account.
//   - Only this package calls Wire.Hold, so that one reason to read the socket again does not override another.
//   - The lock of a Node follows that of a connection.
package flow
