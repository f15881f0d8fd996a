//go:build full

package mqttconformance

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

var (
	repetition = regexp.MustCompile(`\{(.+?)\*(\d+)\}`)
	namedField = regexp.MustCompile(`^[A-Z][A-Za-z.]+(=|$)`)
)

// positional has the names of each packet's positional fields. The last one can repeat.
var positional = map[string][]string{
	"PUBLISH": {"Topic", "Payload"}, "CONNACK": {"Reason"}, "DISCONNECT": {"Reason"}, "AUTH": {"Reason"},
	"PUBACK": {"PacketID", "Reason"}, "PUBREC": {"PacketID", "Reason"}, "PUBREL": {"PacketID", "Reason"}, "PUBCOMP": {"PacketID", "Reason"},
	"SUBSCRIBE": {"PacketID", "Subscriptions"}, "SUBACK": {"PacketID", "Reasons"},
	"UNSUBSCRIBE": {"PacketID", "Filters"}, "UNSUBACK": {"PacketID", "Reasons"},
}

type field struct{ name, value string }

// fields parses the words after a packet's type.
func (r *run) fields(packetType string, words []string) (all []field) {
	names := positional[packetType]
	for _, word := range words {
		var f field
		if namedField.MatchString(word) {
			var hasValue bool
			if f.name, f.value, hasValue = strings.Cut(word, "="); !hasValue {
				f.value = "true"
			}
		} else if f = (field{names[0], word}); len(names) > 1 {
			names = names[1:]
		}
		all = append(all, field{f.name, r.expand(f.value)})
	}
	return all
}

// expand replaces the variables, escapes and abbreviations in a value.
func (r *run) expand(text string) string {
	if value, ok := r.variables[text]; ok || text == `""` {
		return value
	}
	text = repetition.ReplaceAllStringFunc(text, func(match string) string {
		parts := repetition.FindStringSubmatch(match)
		return strings.Repeat(parts[1], int(r.number(parts[2], 10)))
	})
	text, err := strconv.Unquote(`"` + strings.ReplaceAll(text, "~", r.prefix) + `"`)
	r.check(err)
	return text
}

func (r *run) number(text string, base int) uint64 {
	n, err := strconv.ParseUint(text, base, 32)
	r.check(err)
	return n
}

// newPacket returns an empty packet of a type other than PINGREQ and PINGRESP.
func newPacket(t wire.Type) any {
	switch t {
	case wire.TypeConnect:
		return new(wire.Connect)
	case wire.TypeConnack:
		return new(wire.Connack)
	case wire.TypePublish:
		return new(wire.Publish)
	case wire.TypeSubscribe:
		return new(wire.Subscribe)
	case wire.TypeSuback:
		return new(wire.Suback)
	case wire.TypeUnsubscribe:
		return new(wire.Unsubscribe)
	case wire.TypeUnsuback:
		return new(wire.Unsuback)
	case wire.TypeDisconnect:
		return new(wire.Disconnect)
	case wire.TypeAuth:
		return new(wire.Auth)
	}
	return &wire.Ack{Type: t}
}

// packet builds the packet that the words describe.
func (r *run) packet(words []string) any {
	t := wire.TypeConnect
	for ; t.String() != words[0]; t++ {
		if t == wire.TypeAuth {
			r.fatalf("unknown packet type %s", words[0])
		}
	}
	p := newPacket(t)
	for _, f := range r.fields(words[0], words[1:]) {
		r.set(r.lookup(reflect.ValueOf(p).Elem(), f.name), f.value)
	}
	return p
}

// lookup finds a field of a packet, its will, its properties or its last subscription.
func (r *run) lookup(packet reflect.Value, name string) reflect.Value {
	if rest, ok := strings.CutPrefix(name, "Will."); ok {
		will := packet.FieldByName("Will")
		if will.IsNil() {
			will.Set(reflect.ValueOf(new(wire.Will)))
		}
		return r.lookup(will.Elem(), rest)
	}
	places := []reflect.Value{packet, packet.FieldByName("Properties")}
	if list := packet.FieldByName("Subscriptions"); list.IsValid() && list.Len() > 0 {
		places = append(places, list.Index(list.Len()-1))
	}
	for _, place := range places {
		if v := place.FieldByName(name); v.IsValid() {
			return v
		}
	}
	r.fatalf("%v has no field %s", packet.Type(), name)
	return reflect.Value{}
}

func (r *run) set(v reflect.Value, text string) {
	switch p := v.Addr().Interface().(type) {
	case *string:
		*p = text
	case *[]byte:
		*p = []byte(text)
	case *bool:
		*p = text == "true"
	case *wire.Reason:
		*p = wire.Reason(r.number(text, 16))
	case *wire.Subscription:
		p.Filter = text
	case *wire.UserProperty:
		p.Name, p.Value, _ = strings.Cut(text, ":")
	default:
		switch {
		case v.Kind() == reflect.Slice:
			for element := range strings.SplitSeq(text, ",") {
				v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
				r.set(v.Index(v.Len()-1), element)
			}
		case v.Kind() != reflect.Struct:
			v.SetUint(r.number(text, 10))
		case text == "-":
			v.SetZero()
		default:
			v.FieldByName("Present").SetBool(true)
			r.set(v.FieldByName("Value"), text)
		}
	}
}

// encode returns the bytes of the packet that the words describe.
func (r *run) encode(words []string) []byte {
	switch words[0] {
	case "PINGREQ":
		return wire.AppendPingreq(nil)
	case "BYTES":
		return r.bytes(words[1:])
	case "RAW":
		b := r.bytes(words[1:])
		return append(binary.AppendUvarint([]byte{b[0]}, uint64(len(b)-1)), b[1:]...)
	}
	p := r.packet(words)
	if p, ok := p.(interface{ Append([]byte) []byte }); ok {
		return p.Append(nil)
	}
	return p.(interface {
		Append(wire.Version, []byte) []byte
	}).Append(r.version, nil)
}

func (r *run) bytes(words []string) (b []byte) {
	for _, word := range words {
		switch {
		case word[0] == '\'':
			text := r.expand(strings.Trim(word, "'"))
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(text))), text...)
		case word == "V":
			b = append(b, byte(r.version))
		case word != "P":
			digits, err := hex.DecodeString(word)
			r.check(err)
			b = append(b, digits...)
		case r.version == wire.V5:
			b = append(b, 0)
		}
	}
	return b
}

// received is a packet from the server. It has the fields that are present and not zero, as text.
type received struct {
	packetType string
	fields     map[string]string
}

func (p received) String() string { return fmt.Sprintf("%s %.60q", p.packetType, p.fields) }

func (p received) addFields(v reflect.Value) {
	for f, value := range v.Fields() {
		switch {
		case f.Name == "Properties":
			p.addFields(value)
		case f.Name != "Type" && !value.IsZero() && (value.Kind() != reflect.Slice || value.Len() > 0):
			p.fields[f.Name] = format(value)
		}
	}
}

func format(v reflect.Value) string {
	switch value := v.Interface().(type) {
	case []byte:
		return string(value)
	case wire.Reason:
		return fmt.Sprintf("%02X", uint8(value))
	case wire.UserProperty:
		return value.Name + ":" + value.Value
	case []uint32: // The order of subscription identifiers has no meaning.
		slices.Sort(value)
	}
	switch v.Kind() {
	case reflect.Struct:
		return format(v.FieldByName("Value"))
	case reflect.Slice:
		var elements []string
		for _, element := range v.Seq2() {
			elements = append(elements, format(element))
		}
		return strings.Join(elements, ",")
	}
	return fmt.Sprint(v.Interface())
}

// matches reports whether a packet has the expected fields, and if so stores the new variables.
func (r *run) matches(p received, want []field) bool {
	for name := range p.fields {
		listed := slices.ContainsFunc(want, func(f field) bool { return f.name == name })
		if !listed && name != "ReasonString" && (p.packetType != "CONNACK" || name == "Reason" || name == "SessionPresent") {
			return false
		}
	}
	for _, f := range want {
		if got, present := p.fields[f.name]; !r.valueMatches(got, present, f.value) {
			return false
		}
	}
	for _, f := range want {
		if strings.HasPrefix(f.value, "@") {
			r.variables[f.value] = p.fields[f.name]
		}
	}
	return true
}

var numberRange = regexp.MustCompile(`^(\d+)\.\.(\d+)$`)

func (r *run) valueMatches(got string, present bool, want string) bool {
	switch limits := numberRange.FindStringSubmatch(want); {
	case want == "?":
		return true
	case want == "-":
		return !present
	case want == "+" || strings.HasPrefix(want, "@"):
		return present
	case limits != nil:
		return present && r.number(limits[1], 10) <= r.number(got, 10) && r.number(got, 10) <= r.number(limits[2], 10)
	}
	return present && got == want
}
