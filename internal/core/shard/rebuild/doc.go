// Package rebuild fetches a replica's log from a peer, and sends logs to peers. It connects the replicas of a node to the
// sender and the receiver of package catchup. There are three reasons to fetch:
//
//	catch-up  the leader sent a checkpoint ──▶ fetch the entries below it ──▶ install it
//	repair    the disk is corrupt ──▶ fetch the whole log ──▶ replace it
//	backfill  a catch-up skipped uploaded records ──▶ survey the peers ──▶ fetch the whole log ──▶ replace it
//
// A corrupt leader tries to transfer its leadership, and otherwise repairs while it leads. A follower without Raft first
// leaves the in-sync set.
//
// A replica has at most one transfer, and serves its old data until a single write makes the fetched entries its log. If
// clients write more during a catch-up than the leader keeps in memory, the leader sends a later checkpoint. Each round is
// shorter than the one before, provided that the replica fetches faster than clients write. The link is idle for two round
// trips between rounds, which can cancel that gain. After two rounds, package replica therefore keeps a longer tail.
//
// Before a replica without its local retention gets in sync, the metadata marks it as partial, so that no move drops a
// replica that has those records. A backfill gives way to clients: if it does not fit, it deletes what it has fetched.
//
// The mark is removed when the backfill is on disk, when the local retention has passed the missing records, or when no
// other replica has them. A replica stays in sync during a backfill.
//
// A catch-up skips uploaded entries, unless the leader's disk has everything that the replica lacks. Each piece says
// where the sender's disk begins, so a replica never mistakes released records for a gap in the log.
//
// Appends of committed entries from the tail also use the window of package catchup, if the
// follower is not in sync or lags by at least a second. Otherwise, each stream would put up to 4 MiB in front of the live
// traffic. These appends take precedence over other pieces, and the operator's rate limit does not apply to them.
package rebuild
