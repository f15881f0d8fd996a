// Package s3test runs an S3 server with one bucket in the calling process, and injects faults into it. Tests, drills
// and benchmarks use it. The protocol comes from gofakes3: server.go adds the faults, and backend.go stores the objects.
//
// The server listens on 127.0.0.1, and checks the access key but not the signature.
package s3test
