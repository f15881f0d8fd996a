// Package readmem bounds the memory of stored messages on their way to consumers. The packages reader, delivery and
// records reserve it here before they load or pass on anything large.
//
// The node decides what fits, through [Account]. A pool admits any size while it is below its limit, so it exceeds that
// limit by at most one reservation, and no size starves. Within a shard, reservations wait in the order of their arrival.
//
// Small reads and deliveries reserve nothing, so they continue beside consumers that have stopped reading. No pool
// contains memory of publishers.
package readmem
