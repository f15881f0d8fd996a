//go:build full

package kafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// timeout bounds every wait that must succeed.
const timeout = time.Minute

// retriable lists the errors that say only that a request came too early, or to the wrong node.
var retriable = []*kerr.Error{kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.CoordinatorLoadInProgress,
	kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.NotEnoughReplicas, kerr.NotController,
	kerr.ConcurrentTransactions, kerr.OffsetNotAvailable}

// route says which node serves a request. The zero value means the first node.
type route struct {
	topic       string
	partition   int32
	group       string
	transaction string
}

// client sends raw requests. Its methods panic if the script cannot continue, which the harness reports.
type client struct {
	bootstrap string
	addresses map[route]string
	conns     map[connKey]*conn
}

type connKey struct{ clientID, address string }

type conn struct {
	net.Conn
	key        connKey
	shareEpoch int32 // of the next request in the connection's share session
}

// call sends a request in the given version, and repeats it after retriable errors.
func call[R kmsg.Response](c *client, to route, version int16, request kmsg.Request) R {
	return callAs[R](c, "admin", to, version, request)
}

// callAs is like call, but uses the connections of a member.
func callAs[R kmsg.Response](c *client, clientID string, to route, version int16, request kmsg.Request) R {
	var response kmsg.Response
	eventually(func() error {
		conn, err := c.connect(clientID, to)
		if err == nil {
			response, err = conn.send(version, request)()
		}
		if err == nil {
			err = retriableError(reflect.ValueOf(response))
		}
		if err != nil {
			c.forget(to, conn)
			return fmt.Errorf("%s: %w", kmsg.NameForKey(request.Key()), err)
		}
		return nil
	})
	return response.(R)
}

// eventually calls f until it succeeds.
func eventually(f func() error) { eventuallyWithin(timeout, f) }

func eventuallyWithin(limit time.Duration, f func() error) {
	start := time.Now()
	for err := f(); err != nil; err = f() {
		if time.Since(start) > limit {
			panic(err)
		}
		time.Sleep(min(5*time.Millisecond+time.Since(start)/4, time.Second))
	}
}

func (c *client) connect(clientID string, to route) (*conn, error) {
	if c.addresses[to] == "" {
		c.addresses[to] = c.locate(to)
	}
	key := connKey{clientID, c.addresses[to]}
	if c.conns[key] == nil {
		socket, err := net.DialTimeout("tcp", key.address, timeout)
		if err != nil {
			return nil, err
		}
		c.conns[key] = &conn{Conn: socket, key: key}
	}
	return c.conns[key], nil
}

// forget makes the next request look up its node and connect again.
func (c *client) forget(to route, conn *conn) {
	delete(c.addresses, to)
	if conn != nil {
		conn.Close()
		delete(c.conns, conn.key)
	}
}

// disconnect closes the connections of a member.
func (c *client) disconnect(clientID string) {
	for key, conn := range c.conns {
		if key.clientID == clientID {
			conn.Close()
			delete(c.conns, key)
		}
	}
}

// locate returns the address of a leader or coordinator, or of the first node if the partition does not exist.
func (c *client) locate(to route) string {
	if key := to.group + to.transaction; key != "" {
		request := &kmsg.FindCoordinatorRequest{CoordinatorKey: key}
		if to.transaction != "" {
			request.CoordinatorType = 1
		}
		response := call[*kmsg.FindCoordinatorResponse](c, route{}, 3, request)
		return net.JoinHostPort(response.Host, fmt.Sprint(response.Port))
	}
	if to.topic != "" {
		response := c.metadata(to.topic)
		for _, p := range response.Topics[0].Partitions {
			for _, broker := range response.Brokers {
				if p.Partition == to.partition && broker.NodeID == p.Leader {
					return net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port))
				}
			}
		}
	}
	return c.bootstrap
}

func (c *client) metadata(topic string) *kmsg.MetadataResponse {
	return call[*kmsg.MetadataResponse](c, route{}, 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
}

// send writes a request, and returns the function that waits for its response.
func (c *conn) send(version int16, request kmsg.Request) func() (kmsg.Response, error) {
	switch r := request.(type) {
	case *kmsg.ShareFetchRequest:
		r.ShareSessionEpoch = c.nextShareEpoch(r.ShareSessionEpoch)
	case *kmsg.ShareAcknowledgeRequest:
		r.ShareSessionEpoch = c.nextShareEpoch(r.ShareSessionEpoch)
	}
	request.SetVersion(version)
	c.SetDeadline(time.Now().Add(5 * timeout)) // a JoinGroup can wait for the rest of its script
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.key.clientID)).AppendRequest(nil, request, 1))
	return func() (kmsg.Response, error) {
		var size uint32
		if err == nil {
			err = binary.Read(c, binary.BigEndian, &size)
		}
		frame := make([]byte, size)
		if err == nil {
			_, err = io.ReadFull(c, frame)
		}
		if err != nil {
			return nil, err
		}
		response, body := request.ResponseKind(), frame[4:]
		if response.IsFlexible() {
			body = body[1:] // the header has no tags
		}
		return response, response.ReadFrom(body)
	}
}

// nextShareEpoch returns the epoch for a request of the share session, unless the request closes the session.
func (c *conn) nextShareEpoch(requested int32) int32 {
	if requested < 0 {
		c.shareEpoch = 0
		return requested
	}
	c.shareEpoch++
	return c.shareEpoch - 1
}

// retriableError returns the first retriable error anywhere in a response.
func retriableError(v reflect.Value) (err error) {
	switch v.Kind() {
	case reflect.Pointer:
		return retriableError(v.Elem())
	case reflect.Slice:
		for i := 0; i < v.Len() && err == nil && v.Type().Elem().Kind() == reflect.Struct; i++ {
			err = retriableError(v.Index(i))
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && err == nil; i++ {
			if !strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") {
				err = retriableError(v.Field(i))
			} else if e := kerr.TypedErrorForCode(int16(v.Field(i).Int())); slices.Contains(retriable, e) {
				err = e
			}
		}
	}
	return err
}

// codeName returns the name of the first error among the codes, or "ok".
func codeName(codes ...int16) string {
	for _, code := range codes {
		if code != 0 {
			return kerr.TypedErrorForCode(code).Message
		}
	}
	return "ok"
}
