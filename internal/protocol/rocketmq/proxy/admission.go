package proxy

import (
	"context"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
)

// Limits of a connection on which no call has been authenticated yet.
const (
	// refusedCallsMax is how many calls get a RocketMQ status. Further ones get a gRPC error, which needs no stream.
	refusedCallsMax = 16
	// unauthenticatedBytesMax is how much is read. The connection is closed refusalGrace later, so that the client
	// can still read why it was refused.
	unauthenticatedBytesMax = 128 << 10
	refusalGrace            = core.Second
)

// authentication is the result of authenticating a call: a client, or the reason for the refusal.
type authentication struct {
	client  *client
	refused *v2.Status
}

// loginKey is the context key of a call's authentication.
type loginKey struct{}

// screen authenticates the calls of a connection until one succeeds. gRPC runs it in the connection's reader, as
// soon as a call's headers have arrived, so nothing more is read before the result is known.
func (s *Server) screen(ctx context.Context, _ *tap.Info) (context.Context, error) {
	l := linkOf(ctx)
	if l.authenticated.Load() {
		return ctx, nil
	}
	c, refused := s.caller(ctx)
	if refused == nil {
		refused = l.authenticate(c.user)
	}
	if refused == nil {
		return context.WithValue(ctx, loginKey{}, authentication{client: c}), nil
	}
	if l.refusedCalls++; l.refusedCalls > refusedCallsMax {
		return ctx, grpcstatus.Error(refusalCode(refused), refused.Message)
	}
	return context.WithValue(ctx, loginKey{}, authentication{refused: refused}), nil
}

// refusalCode returns the gRPC code for a status by which caller refused a call.
func refusalCode(refused *v2.Status) grpccodes.Code {
	switch refused.Code {
	case v2.Code_INTERNAL_SERVER_ERROR:
		return grpccodes.Unavailable
	case v2.Code_TOO_MANY_REQUESTS:
		return grpccodes.ResourceExhausted
	}
	return grpccodes.Unauthenticated
}

// authenticate lifts the limits of a connection without a login, unless its user has too many connections.
func (l *link) authenticate(user string) *v2.Status {
	l.wire.Lock()
	defer l.wire.Unlock()
	if user != "" && l.activity.closedAt.Load() == 0 {
		var err error
		if l.uncount, err = l.s.o.Limits.Connect(user); err != nil {
			socket.Refuse(l.wire, events.Refusal{Asked: "connection", Text: err.Error()})
			return status(v2.Code_TOO_MANY_REQUESTS, err.Error())
		}
	}
	l.authenticated.Store(true)
	l.wire.Ready()
	return nil
}

// service returns the protocol's service with every method behind serve. All are registered as streams, which
// looks the same to clients, because gRPC offers no other way to answer a call without reading its request.
func (s *Server) service() *grpc.ServiceDesc {
	d := v2.MessagingService_ServiceDesc
	methods, streams := d.Methods, d.Streams
	d.Methods, d.Streams = nil, nil
	add := func(desc grpc.StreamDesc, handle func(*serverCall) error) {
		m := describe(desc)
		desc.Handler = func(_ any, stream grpc.ServerStream) error {
			defer socket.CloseOnPanic(linkOf(stream.Context()).wire)
			return s.serve(m, stream, handle)
		}
		d.Streams = append(d.Streams, desc)
	}
	for _, m := range methods {
		add(grpc.StreamDesc{StreamName: m.MethodName}, func(c *serverCall) error {
			answer, err := m.Handler(s, c.ctx, c.RecvMsg, nil)
			if err != nil {
				return err
			}
			c.release() // sending may wait for the client, which must be read meanwhile
			return c.SendMsg(answer)
		})
	}
	for _, m := range streams {
		add(m, func(c *serverCall) error { return m.Handler(s, c) })
	}
	return &d
}

// method is what serve needs to know about a method of the service.
type method struct {
	name      string
	bytesMax  int // of one request
	unary     bool
	streaming bool // the client sends any number of requests
	response  protoreflect.MessageType
}

func describe(d grpc.StreamDesc) *method {
	name := protoreflect.FullName(v2.MessagingService_ServiceDesc.ServiceName + "." + d.StreamName)
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	core.Assert(err == nil, "no descriptor for gRPC method %s: %v", name, err)
	response, err := protoregistry.GlobalTypes.FindMessageByName(found.(protoreflect.MethodDescriptor).Output().FullName())
	core.Assert(err == nil, "no response type for gRPC method %s: %v", name, err)
	m := &method{name: d.StreamName, bytesMax: requestBytesMax, unary: !d.ServerStreams, streaming: d.ClientStreams,
		response: response}
	if m.name == "QueryRoute" || m.name == "QueryAssignment" {
		m.bytesMax = routeRequestBytesMax
	}
	return m
}

// serve authenticates a call before its request is read, and then runs its handler.
func (s *Server) serve(m *method, stream grpc.ServerStream, handle func(*serverCall) error) error {
	ctx := stream.Context()
	who, refused := s.caller(ctx)
	if refused != nil {
		return m.refuse(stream, refused, refusalCode(refused))
	}
	c := &serverCall{ServerStream: stream, ctx: context.WithValue(ctx, loginKey{}, authentication{client: who}), method: m,
		link: linkOf(ctx)}
	c.ctx = context.WithValue(c.ctx, callKey{}, c)
	who.noteCall(c.link.activity)
	defer c.close()
	err := handle(c)
	if err == errOverloaded {
		return m.refuse(stream, status(v2.Code_TOO_MANY_REQUESTS, overloaded), grpccodes.ResourceExhausted)
	}
	return err
}

// refuse answers a call with a response that has only a status. A client's stream also ends with an error code,
// for clients that ignore the status there.
func (m *method) refuse(stream grpc.ServerStream, why *v2.Status, code grpccodes.Code) error {
	if m.name == "ReceiveMessage" { // its answer has more parts
		return nothing(&grpc.GenericServerStream[v2.ReceiveMessageRequest, v2.ReceiveMessageResponse]{ServerStream: stream}, why)
	}
	response := m.response.New()
	response.Set(response.Descriptor().Fields().ByName("status"), protoreflect.ValueOfMessage(why.ProtoReflect()))
	if err := stream.SendMsg(response.Interface()); err != nil {
		return err
	}
	if m.streaming {
		return grpcstatus.Error(code, why.Message)
	}
	return nil
}
