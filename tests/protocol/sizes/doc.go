// Package sizes tests each protocol's largest message in each replication mode, with real clusters. The message must
// survive a failover, a backup and a switch to a standby, and a message with one more byte must be refused.
//
// CI runs two combinations, selected by SIZES_SEED or by the date. This command runs all of them:
//
//	SIZES=all go test -tags full -timeout 60m ./tests/protocol/sizes
package sizes
