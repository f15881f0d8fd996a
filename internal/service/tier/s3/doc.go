// Package s3 implements [tier.Store] for Amazon S3 and compatible servers. The server and trine doctor use it.
//
// Start with store.go. config.go and credentials.go turn the settings into a client, transport.go limits how long a
// request may stall, and errors.go adds a remedy to each error. Package s3test is a server for tests and drills.
package s3
