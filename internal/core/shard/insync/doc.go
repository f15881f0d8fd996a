// Package insync asks the metadata to change the in-sync sets of the streams that this node leads. All requests of one
// step share one command.
//
//	the log asks for a change ──Request──▶ batch ──Flush──▶ metadata ──accepted or refused──▶ the log
//
// A leader keeps waiting for a follower until the metadata has committed its removal. A Raft group promotes a new member
// by itself, so for such a group, the metadata only records the result.
package insync
