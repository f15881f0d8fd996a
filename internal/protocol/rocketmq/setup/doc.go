// Package setup connects the RocketMQ front end to the broker process. It defines the protocol's configuration keys
// and flags ([Settings]), and starts the NameServer, broker and gRPC listeners. Package server registers its
// [Protocol].
package setup
