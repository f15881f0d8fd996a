// Package server runs one broker process. It reads the configuration from a file, environment variables and flags,
// starts the node, connects the protocols and the HTTP API to it, and handles TLS, signals and shutdown. It is the only
// package that knows both the node and the protocols.
//
// The package also provides the commands that need a node's configuration or data directory instead of a running
// cluster: serve, dev, config, doctor, secret and node recover. Start reading at serve.go.
package server
