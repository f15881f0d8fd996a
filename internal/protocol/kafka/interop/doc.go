// Package interop describes Kafka to the rest of the broker (see front/interop): how its topics and partitions are
// named and stored. Status, metrics, sharing, backups and the command line use this description.
package interop
