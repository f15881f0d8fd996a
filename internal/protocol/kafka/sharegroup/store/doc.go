// Package store implements Kafka's share coordinator, which stores the acknowledgements of share groups for package
// sharegroup. A [Store] is a statemachine.Machine over one partition of the topic __share_group_state.
//
// A [Key] identifies a group and a partition, and its value is their complete [State], in Kafka's snapshot record
// format. Kafka's update records are not used, because compaction keeps only the latest record for each key.
//
// Only a partition's leader writes its state, and it numbers its writes to keep them in order. A former leader, or
// one that has missed an offset reset, receives a [Fault] and must read the state again.
package store
