package settings

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

type fields = rocketclient.Fields

// spareBroker gives the two cells of one row without a batch the two brokers that no other such row uses.
const spareBroker = -1

var rocketTopic = &kind{
	stream: func(o *object) string { return fmt.Sprintf("rocket/%s/broker-%d/0", o.name, o.broker()) },
	write: func(o *object, body string) error {
		_, err := o.send(body, nil)
		return err
	},
	firstOffset: func(o *object) int64 { return must(o.call(rocketclient.GetMinOffset, nil, "")).Int("offset") },
}

func (o *object) broker() int {
	switch {
	case o.row.broker != spareBroker:
		return cmp.Or(o.row.broker, adminNode)
	case o.withValue:
		return clientNode
	}
	return 1
}

// configure sends an administrative request to the node of the object's broker.
func (o *object) configure(code int, header fields, body string) {
	must(rocketclient.Call(o.ctx, o.host(o.broker())+":10911", code, header, body))
}

func updateRocketBroker(o *object, settings values) {
	var lines string
	for name, value := range settings {
		line := fmt.Sprintf("%s=%v\n", name, value)
		if name == "trineMode" {
			lines = line + lines // the other settings refine the mode
		} else if value != nil {
			lines += line
		}
	}
	o.configure(rocketclient.UpdateBrokerConfig, nil, lines)
}

// splitAttributes separates the plain settings from the attributes, which it returns as additions and removals.
func (o *object) splitAttributes(settings values) (plain values, attributes fields) {
	plain, attributes = values{}, fields{}
	for name, value := range settings {
		switch isAttribute := strings.Contains(name, "."); {
		case isAttribute && value == nil:
			attributes["-"+name] = ""
		case isAttribute:
			attributes["+"+name] = o.text(value)
		case value != nil:
			plain[name] = value
		}
	}
	return plain, attributes
}

func putRocketTopic(o *object, settings values) {
	header := rocketclient.TopicFields(o.name, 1)
	plain, attributes := o.splitAttributes(settings)
	for name, value := range plain {
		header[name] = o.text(value)
	}
	for name, value := range attributes {
		header["attributes"] += name + "=" + value + ","
	}
	o.configure(rocketclient.CreateTopic, header, "")
}

func putRocketGroup(o *object, settings values) {
	group, attributes := o.splitAttributes(settings)
	group["groupName"], group["attributes"] = o.name, attributes
	o.configure(rocketclient.UpdateGroup, nil, string(must(json.Marshal(group))))
}

// createRocketGroup also creates a topic with the group's name.
func createRocketGroup(o *object, settings values) {
	topic := values{}
	if strings.HasPrefix(o.row.setting, "lite.") {
		topic["message.type"] = "LITE"
	}
	putRocketTopic(o, topic)
	putRocketGroup(o, settings)
}

func (o *object) route() string {
	return string(must(rocketclient.Call(o.ctx, o.host(clientNode)+":9876", rocketclient.GetRoute, fields{"topic": o.name}, "")).Body)
}

var masterInRoute = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`)

func (o *object) master() string {
	route := o.route()
	match := masterInRoute.FindStringSubmatch(route)
	if match == nil {
		check(fmt.Errorf("the route has no master: %s", route))
	}
	return match[1]
}

// call sends a request to the master. It concerns the object's group and first queue, unless the header says otherwise.
func (o *object) call(code int, header fields, body string) (rocketclient.Response, error) {
	all := rocketclient.SendFields(o.name, o.name, 0)
	all["consumerGroup"], all["bname"] = o.name, fmt.Sprint("broker-", o.broker())
	maps.Copy(all, header)
	return rocketclient.Call(o.ctx, o.master(), code, all, body)
}

func (o *object) send(body string, header fields) (rocketclient.Response, error) {
	return o.call(rocketclient.SendMessage, header, body)
}

// properties returns the header of a message with the given properties.
func properties(all fields) fields {
	var encoded []byte
	for name, value := range all {
		encoded = wire.AppendProp(encoded, name, value)
	}
	return fields{"properties": string(encoded)}
}

// hasCode returns a function that reports whether a response has a code. Any other error ends the attempt.
func hasCode(code int) func(rocketclient.Response, error) bool {
	return func(response rocketclient.Response, err error) bool {
		if response.Code != code {
			check(err)
		}
		return response.Code == code
	}
}

// register connects a client that sends a heartbeat, and counts the broker's requests with a code until the attempt ends.
func (o *object) register(heartbeat string, code int) *atomic.Int32 {
	conn := must(dialUntil(o.ctx, o.master()))
	header := fmt.Sprintf(`{"code":%d,"flag":0,"language":"JAVA","opaque":1,"version":407}`, rocketclient.Heartbeat)
	check(binary.Write(conn, binary.BigEndian, []uint32{uint32(4 + len(header) + len(heartbeat)), uint32(len(header))}))
	must(io.WriteString(conn, header+heartbeat))
	requests := new(atomic.Int32)
	readUntilResponse := func() error {
		for {
			var size struct{ Frame, Header uint32 }
			if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
				return err
			}
			frame := make([]byte, size.Frame-4)
			if _, err := io.ReadFull(conn, frame); err != nil {
				return err
			}
			var command struct{ Code, Flag int }
			err := json.Unmarshal(frame[:size.Header], &command)
			if err != nil || command.Flag&wire.FlagResponse != 0 {
				return err
			}
			if command.Code == code {
				requests.Add(1)
			}
		}
	}
	check(readUntilResponse())
	go readUntilResponse() // ends with the connection
	return requests
}

// consumerSettings returns what the broker tells a gRPC push consumer of the object's group to do.
func (o *object) consumerSettings() *v2.Settings {
	conn := must(grpc.NewClient(o.host(clientNode)+":8081", grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close()
	stream := must(v2.NewMessagingServiceClient(conn).Telemetry(metadata.AppendToOutgoingContext(o.ctx, "x-mq-client-id", unique())))
	own := &v2.Settings{ClientType: v2.ClientType_PUSH_CONSUMER.Enum(),
		PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{Group: &v2.Resource{Name: o.name}}}}
	check(stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: own}}))
	response := must(stream.Recv())
	if response.GetSettings() == nil {
		check(fmt.Errorf("the broker sent no settings: %v", response))
	}
	return response.GetSettings()
}
