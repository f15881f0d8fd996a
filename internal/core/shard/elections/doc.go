// Package elections applies the rules of package election to the Raft groups on this node, and decides which messages
// they must ignore.
//
//	opened ──too many elections──▶ dormant ──its turn, or a message──▶ searching ──▶ has a leader
//	   └──────────────────────────────────────────────────────────────────▲  ▲──leader failed──┘
//
// A replica without a leader asks for votes, which wakes its group on every node. If tens of thousands did that at once,
// they would delay each other until the elections time out. Beyond 2,048 searching groups, replicas therefore start dormant:
// their election timers do not run. The leader of a quiesced group tells a node that has restarted where the log ends. A
// dormant replica with the same log then quiesces too, without a search.
//
// A replica that the metadata has removed keeps voting until its leader says that the group has removed it too. The other
// members might otherwise lack a majority. Its own log is not enough, because a leader that restarts before it has stored
// the commit index needs the vote again.
package elections
