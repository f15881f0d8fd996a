// Package reader answers reads by offset, and searches for offsets. A read that finds too little waits for more.
//
//	Read ──▶ this node may answer ──▶ tail or disk ──enough, or timeout──▶ response
//	  │                                  ▲    └──too little──▶ wait ──Wake──┐
//	  └──▶ ask the leader                └──────────────────────────────────┘
//
// Readers see only committed records. A follower answers only if the request allows that, and a demoted node sends its
// readers to the leader. Offsets that are only in tiered storage get a reference to their object.
//
// A read of streams in several shards runs in rounds. In each round, every shard reads its own streams, and waits until
// they have its share of the missing bytes. The first shard to finish ends the wait of the others.
package reader
