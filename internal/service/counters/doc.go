// Package counters counts the traffic of one node, and provides the sampler from which all rates are computed.
//
//	front end ──▶ Meter (one for each protocol) ──▶ Tally ──▶ metrics, monitor
//	any counter ──▶ StartSampler, every 5 s ──▶ Series ──▶ rates and charts
//
// A message is counted on the node that its client is connected to, so the counts of all nodes add up. In counts a
// message once for each stream that accepted it, including dead letters. Out counts every delivery. Bytes are body
// bytes for AMQP, and the (possibly compressed) size on the wire for other protocols.
package counters
