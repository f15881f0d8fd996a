// Package temporary tests the brokers of docs/TESTING.md: temporary nodes and clusters, port 0, published ports, and the
// page's fixtures. The tests require root, because they start the brokers as another user.
//
// TEMPORARY_BROKERS sets how many brokers TestParallelBrokersServeAndLeaveNothing starts (default 16).
package temporary
