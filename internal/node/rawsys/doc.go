// Package rawsys keeps system calls from waking the Go runtime's monitor thread (sysmon).
//
// An ordinary call tells the scheduler that its processor may be given away. If all processors were
// idle before, it also wakes the monitor, which then polls every 20 us. With one message at a time,
// that is a fifth of the broker's CPU time (docs/internals/decisions/021).
//
// Calls on sockets never block, so Conn makes them as raw system calls, which the scheduler does not
// see. Calls on files may block for as long as the disk hangs, and a raw call would then stop the whole
// process at the next garbage collection. Files therefore uses ordinary calls, and prevents the
// wake-ups in another way: see placeholder. A write from a mapped file to a socket counts as a call on a file: see
// Conn.WriteMapped.
package rawsys
