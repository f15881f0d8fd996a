// Package pace decides which connection between two nodes carries a message, so that heartbeats and votes never wait
// behind message data. Packages shard and node and the simulator use it. Start with [LaneOf] and [Route].
package pace
