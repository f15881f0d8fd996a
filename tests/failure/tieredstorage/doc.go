// Package tieredstorage tests tiered storage with real processes and an S3 server in the test process: what failures leave in
// the bucket, and how backups and standby links depend on it. tests/failure/copies has rows for tiered topics and streams too.
package tieredstorage
