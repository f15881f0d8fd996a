// Package tieredreads tests that the clients of each protocol can read history from tiered storage, and survive an
// outage of the bucket.
package tieredreads
