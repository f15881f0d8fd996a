// Package transaction implements RocketMQ's transactional messages.
//
// # A transaction
//
//  1. The producer sends a half message. Package send stores it in the broker's half topic (topology.HalfTopic), where no
//     consumer sees it. The transaction is now open, and is identified by that message's offset.
//  2. The producer runs its local transaction, and sends EndTransaction to any node (end.go). A commit copies the message to
//     its real topic. Both a commit and a rollback then append an op message with the offset to the broker's op topic
//     (topology.OpTopic).
//
// A transaction is thus open if its half message has no op message. Each broker has one checker, on the node that the
// broker's route points to, because that node has the producers' connections. The checker follows both topics (follow.go),
// and regularly stores its progress so that another node can take over (checkpoint.go).
//
// # A transaction check
//
// If EndTransaction does not arrive, the checker asks a producer for the result (check.go):
//
//  1. A transaction becomes due transactionTimeOut after its half message was stored, or after the message's own immunity
//     time. After a check, it is due again in transactionCheckInterval.
//  2. The checker finds the end of the op topic, and waits until it has read that far.
//  3. For each transaction that is still open and due, it reads the half message, and sends it in CheckTransaction to a
//     producer of the same group. If this node has none, it asks the other nodes to use one of theirs. Every third check
//     of a transaction tries them first.
//  4. CheckTransaction has no response. The producer sends EndTransaction as in step 2 above, or nothing if it does not know
//     the result yet.
//  5. After transactionCheckMax checks, the checker abandons the transaction: it copies the message to
//     topology.CheckMaxTopic, and appends an op message. An administrator can reopen it with ResumeCheck.
//
// Checks that reach no producer do not count, because producers can take minutes to reconnect after a failover. Such a
// transaction stays open, and its half message is kept (retention.go).
//
// # Invariants
//
//   - The op message is appended only after the commit or the copy is stored. A failure in between causes another check and
//     possibly a duplicate, but no loss.
//   - A transaction is not checked if its op message was stored before the round of checks began.
//   - At most one check or abandonment of a transaction is in progress (openTransaction.busy).
//   - Only a user who may publish to a message's real topic can see it in a check, or end its transaction.
//   - An op message ends only its own half message, even if a truncation has let another one reuse the offset.
//   - Service.mu guards all checkers. It is not held during a read, an append or a call to a connection.
package transaction
