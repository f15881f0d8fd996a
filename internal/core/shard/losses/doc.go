// Package losses reports certain and possible losses of acknowledged messages. Package shard uses it; start with
// [Reporter].
//
// The catalog records most losses itself, in the command that causes them (core.LossHistory). The reporter submits what
// only a replica can observe: that it is corrupt, has discarded committed records, or acknowledges without its followers.
//
// The catalog has no clock, so the metadata leader announces new incidents with a command that gives them their time.
// The nodes that are members when they apply this command log the incidents. A process becomes a member only after all
// earlier commands, so it logs nothing that it replays.
package losses
