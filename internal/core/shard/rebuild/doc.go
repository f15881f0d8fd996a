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
// shorter than the one before, provided that the replica fetches faster than clients write.
//
// Before a replica without its local retention gets in sync, the metadata marks it as partial, so that no move drops a
// replica that has those records. A backfill gives way to clients: if it does not fit, it deletes what it has fetched.
package rebuild
