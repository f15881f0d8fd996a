package proxy

import (
	"testing"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"trine/tests/support/inventory"
)

func TestEveryMethodOfRocketMQIsServedOrListedAsUnsupported(t *testing.T) {
	c := serve(t, Options{}).dial("client")
	conn, err := grpc.NewClient(c.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	inventory.Check(t, "testdata/methods.txt", func(method string) bool {
		err := conn.Invoke(c.ctx, "/apache.rocketmq.v2."+method, &emptypb.Empty{}, &emptypb.Empty{})
		return grpcstatus.Code(err) != grpccodes.Unimplemented
	})
}
