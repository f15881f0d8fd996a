// Package v2 contains the gRPC service and messages of RocketMQ 5, which package proxy implements. The code is
// generated from rocketmq.proto.
package v2

// Changes of rocketmq.proto need the compiler of Debian's protobuf-compiler.
//go:generate sh -c "go build -o ../../../../../bin/ google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc && PATH=../../../../../bin:$PATH protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative rocketmq.proto"
