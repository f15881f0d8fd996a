// Package position keeps consumers from skipping messages after a log has lost its end, for example with a replaced
// disk, an unclean election or lost unflushed writes. New records then reuse offsets that consumers have passed.
//
// The cluster metadata lists the elections that may have truncated a log (core.Stream.Truncations). A front end keeps
// each position together with an epoch in which it was valid, or with its history ([Headers]), and passes it
// to [Resolve] before it reads from there. A position with neither belongs to the log's original history.
package position
