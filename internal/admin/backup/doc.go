// Package backup writes the catalog and the messages of a running cluster into an archive, and back
// into any cluster, over the seam alone: so what it wrote can be read by every later release.
//
// A backup takes streams one after the other while clients go on. Messages that move meanwhile must
// be found, wherever they are by then:
//
//	1  all streams, of queues what is not settled              may take long
//	2  from here on no disk lets go what is settled; the same again, for what came meanwhile
//	3  where consumers are, and what else says that messages are done with
//	4  what came since, settled or not, up to the end that each stream has now
//
// Whatever was left out because it was settled stands elsewhere by the time of 4, and is taken there.
// It may so come twice, and never disappears.
//
// A restore fills streams under names that no client sees. One change of the catalog then gives them their own names
// and writes all documents (commit.go). The same change records the offsets that consumer groups are to get, so any
// node can apply them if the restoring one fails (pending.go).
package backup
