//go:build full

package amqp10conformance

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// goTypes maps the names of AMQP 1.0 types to the types that amqp091-go uses for the same values in a table.
var goTypes = map[string]any{"boolean": false, "byte": int8(0), "ubyte": uint8(0), "short": int16(0),
	"ushort": uint16(0), "int": int32(0), "uint": uint32(0), "long": int64(0), "float": float32(0), "double": 0.0}

func toGo(v value) any {
	switch v.kind {
	case "":
		return nil
	case "string":
		return v.text
	case "binary":
		return []byte(v.text)
	case "number":
		return must(strconv.ParseInt(v.text, 10, 64))
	case "timestamp":
		return time.UnixMilli(must(strconv.ParseInt(v.text, 10, 64)))
	case "decimal":
		return amqp091.Decimal{Scale: 2, Value: int32(v.uint())}
	case "list":
		list := []any{}
		for _, item := range v.items {
			list = append(list, toGo(item))
		}
		return list
	case "map":
		table := amqp091.Table{}
		for entry := range slices.Chunk(v.items, 2) {
			table[entry[0].text] = toGo(entry[1])
		}
		return table
	}
	scalar := reflect.New(reflect.TypeOf(goTypes[v.kind]))
	must(fmt.Sscan(v.text, scalar.Interface()))
	return scalar.Elem().Interface()
}

func fromGo(x any) (v value) {
	switch x := x.(type) {
	case nil:
	case string:
		v = str(x)
	case []byte:
		v = value{kind: "binary", text: string(x)}
	case time.Time:
		v = value{kind: "timestamp", text: fmt.Sprint(x.UnixMilli())}
	case []any:
		v.kind = "list"
		for _, item := range x {
			v.items = append(v.items, fromGo(item))
		}
	case amqp091.Table:
		v.kind = "map"
		for key, item := range x {
			v.items = append(v.items, str(key), fromGo(item))
		}
	default:
		v = value{kind: fmt.Sprintf("%T", x), text: fmt.Sprint(x)}
		for kind, example := range goTypes {
			if reflect.TypeOf(example) == reflect.TypeOf(x) {
				v.kind = kind
			}
		}
	}
	return v
}

// channel091 returns the scenario's AMQP 0-9-1 channel, which is in confirm mode.
func (r *run) channel091() *amqp091.Channel {
	if r.channel == nil {
		conn := must(amqp091.Dial("amqp://guest:guest@" + r.hosts[0] + "/" + r.vhost))
		r.t.Cleanup(func() { _ = conn.Close() })
		r.channel = must(conn.Channel())
		check(r.channel.Confirm(false))
	}
	return r.channel
}

// publish091 takes an exchange, a routing key, a body, and the fields of amqp091.Publishing.
func (r *run) publish091(c command) {
	message := amqp091.Publishing{Body: []byte(c.arg(2).text)}
	for name, v := range c.named {
		f := reflect.ValueOf(&message).Elem().FieldByName(name)
		f.Set(reflect.ValueOf(toGo(v)).Convert(f.Type()))
	}
	confirmation := must(r.channel091().PublishWithDeferredConfirm(c.arg(0).text, c.arg(1).text, false, false, message))
	select {
	case <-confirmation.Done():
	case <-time.After(*patience):
		panic("timed out waiting for the confirmation")
	}
	if !confirmation.Acked() {
		r.print("0-9-1 nack")
	}
}

// consume091 takes a queue and optional consumer arguments, and prints each delivery from then on.
func (r *run) consume091(c command) {
	queue := c.arg(0).text
	args, _ := toGo(c.arg(1)).(amqp091.Table)
	autoAck := args == nil // a stream does not permit it
	check(r.channel091().Qos(100, 0, false))
	deliveries := must(r.channel091().Consume(queue, "", autoAck, false, false, false, args))
	go func() {
		for delivery := range deliveries {
			r.post(func() { r.delivered091(queue, delivery) })
		}
		r.post(func() { r.print("0-9-1/"+queue, "ended") })
	}()
}

func (r *run) delivered091(queue string, delivery amqp091.Delivery) {
	line := []any{"0-9-1/" + queue}
	for f, v := range reflect.ValueOf(delivery).Fields() {
		if v.IsZero() || slices.Contains([]string{"Acknowledger", "ConsumerTag", "DeliveryTag"}, f.Name) {
			continue
		}
		if v.Kind() != reflect.Map || v.Len() > 0 {
			line = append(line, f.Name+"="+fromGo(v.Interface()).String())
		}
	}
	if delivery.ReplyTo != "" {
		r.variables["reply-to"] = delivery.ReplyTo
	}
	r.print(line...)
}
