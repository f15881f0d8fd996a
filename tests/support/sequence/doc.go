// Package sequence runs generated sequences of operations on two brokers, and compares all their results.
//
// A [Subject] generates a script from a seed, and runs it through a [Session]. The harness sends each command to both
// brokers, and continues when their results agree or a [Rule] accepts the difference. Any other difference must repeat
// with longer waits. It is then reduced to the commands that cause it, and printed as a transcript.
//
// However a script ends, the harness then accounts for every message that Trine has confirmed. The subject fills a
// [Ledger] from Trine's side of the transcript, and drains the broker while messages are missing. Each message must
// have been delivered, be still stored, or have been removed for a stated reason. Otherwise, the test fails: no rule
// applies, and the script is not repeated.
//
// There are three comparisons:
//
//   - [Subject.CompareWithPeer] compares one node with the real broker.
//   - [Subject.CompareUnderFaults] compares three nodes that have a fault with one undisturbed node.
//   - [Subject.CompareWithRelease] compares one node with a node of the previous release.
//
// # Transcripts
//
// The format is that of tests/protocol/amqp10conformance. The first word of a line says what it is:
//
//	== NAME       starts a script
//	# TEXT        a comment
//	COMMAND ...   a command of the subject
//	fault KIND    a fault of the cluster: move, restart, kill or mode
//	< TEXT        a result of the reference broker
//	! NAME        the rule that accepts Trine's different results
//	~ TEXT        a result of Trine, if they differ
//	* TEXT        a note of Trine's session for the accounting
//	--            ends the script; the drain follows, which runs only on Trine
//
// To turn a printed difference into a test, give it a name and add it to a file that the subject passes to
// [Subject.Replay]. That method expects the reference's results, or Trine's after a line that names a rule.
// Each rule also needs a transcript for [Subject.CheckRulesExcuseNoLoss].
//
// # Environment
//
//	SEQUENCE_SEEDS=7,20-30   the seeds, instead of the sample that the test chooses
//	SEQUENCE_SCRIPT=FILE     runs the scripts in this file instead of seeds, and prints their transcripts
//	SEQUENCE_SHRINK=10       the number of differences that are reduced and printed (default 3)
//	TRINE_PREVIOUS_BINARY    a binary of the previous release, instead of building one
package sequence
