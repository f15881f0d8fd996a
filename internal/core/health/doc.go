// Package health is the failure detector. It judges nodes by their progress and their two-way
// contact, not by their traffic.
//
// Each node runs one Detector, which answers two questions.
//
// Has a peer failed? A peer is silent when there has been no two-way contact with it for the
// failure timeout, and gone when its process has provably ended. Nodes tell each other their
// suspicions, and a peer is declared failed when a majority of the metadata voters suspects it.
//
// Is this node fit to lead? A node judges only itself, from its own measurements and the reports
// of its peers, and sends the verdict (core.Health) with every heartbeat. All nodes therefore act
// on the same verdict:
//
//	state                evidence                                      penalty
//	stalled              a flush is pending for the failure timeout    highest, if demoted
//	full                 the disk refuses all writes                   high
//	slow                 writes take much longer than on its peers     high, if demoted
//	partially connected  no contact with a node that others reach      by number of such nodes
//	on probation         it has recovered recently                     lowest above 0
//	isolated             no contact with a majority of the voters      none: the others fence it
//
// A node is demoted only while a majority of the nodes is measurably faster: three times as fast
// as a stalled disk, or four times as fast as a slow node. Nodes that are all equally slow thus move
// no leadership. While any disk appears slow, idle nodes flush a probe file, so that their latency
// is available for this comparison. A stalled node presumes that a peer behind a cut link is faster.
// The probation doubles with each relapse.
//
// One comparison finds all slow nodes (pace.go):
//
//	waits for CPU + disk + links ─▶ late? ─▶ most peers faster? ─▶ load explains it? ─no─▶ slow
//	                                              └─no──────▶ at its limit ◀──yes─┘
//
// Time alone cannot tell a slow node from a busy one, because the backlog of a saturated cluster
// gathers at its weakest node, however small the difference is. The load explains a delay if the
// bottleneck delivers two thirds of what the node or its peers have recently sustained (load.go).
// It never explains lost packets, or a disk that is slow while the node gives it no other work.
// linkdelay.go measures the links, and decides to which end a delay belongs.
//
// A link whose heartbeats pass but whose data does not is closed (stall.go), and then counts like
// any other broken link. A connection is stalled while bytes are due, the receiver is waiting for
// them, and none arrive. Time counts only while another connection of the link makes progress, so a
// paused process is not a stall. After 350 ms, the receiver reports the peer as overdue. The other
// nodes then probe their own links to both ends, in both directions, to find the same fault on idle
// links before leaderships move there. After four probes, a busy link is probed only once per
// minute, so that probes do not add to congestion.
//
// Overload has no penalty, because moving leaderships would add to it. A node reports how long its
// events wait, and all nodes then start less periodic work and wait longer for Raft groups. Each
// time an overloaded peer falls silent and returns, its timeout doubles while it remains overloaded
// (overload.go).
//
// The detector only proposes. Safety comes from epochs, logs and the lease, so a wrong verdict
// costs a leadership transfer and never a message. The package is pure: the caller passes the time.
package health
