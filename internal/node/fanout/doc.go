// Package fanout limits the memory for messages that are stored in many streams. Package node passes all appends
// through a [Window] on their way to the event loops.
//
// The appends of one request can share their bodies, but each stream needs its own copy for disks and peers. The window
// therefore holds appends back, without copying them, until earlier ones have their results:
//
//	request ──▶ one append, tiny records, or a small total ──────────────────────────▶ event loops
//	   └──────▶ waits for its stream ──▶ turn of its destination ──▶ encode ─────────▶
//
// The appends of a stream keep their order. Other requests, such as reads, can overtake an append that waits.
//
// A destination is a leader with a set of replicas, so its streams tend to fail together. Each destination has one
// window of bytes in flight, or one larger append, and all of them together have four, or two appends. A stream without a
// result for a while is stalled: it starts nothing more, and leaves its room to others. A destination with a window of stalled
// appends in several streams is blocked, so an outage costs only a few copies.
//
// An append's timeout does not run while its destination makes progress, so a long fanout does not fail.
package fanout
