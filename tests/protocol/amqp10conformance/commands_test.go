//go:build full

package amqp10conformance

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// command is a line of a scenario, without its verb.
type command struct {
	arguments
	connection string
	verb       string
}

// arg returns a positional argument, or null.
func (c command) arg(i int) value {
	if i < len(c.positional) {
		return c.positional[i]
	}
	return value{}
}

// option removes a named argument and returns it.
func (c command) option(name string) value {
	v := c.named[name]
	delete(c.named, name)
	return v
}

var commands = map[string]func(*run, command){
	"header": (*run).header, "open": (*run).open, "begin": (*run).begin, "end": (*run).end, "close": (*run).close,
	"drop": (*run).drop, "frame": (*run).frame, "window": (*run).window,
	"sender": (*run).attach, "receiver": (*run).attach, "detach": (*run).detach,
	"send": (*run).send, "credit": (*run).credit, "settle": (*run).settle, "select": (*run).selectMessages,
	"GET": (*run).manage, "PUT": (*run).manage, "POST": (*run).manage, "DELETE": (*run).manage,
	"queue": (*run).queue, "count": (*run).count, "http": (*run).http, "kill": (*run).kill,
	"publish091": (*run).publish091, "consume091": (*run).consume091,
}

// header sends the bytes of a protocol header, and prints the one that the broker returns.
func (r *run) header(c command) {
	conn := r.dial(c.connection, c.option("node").uint())
	conn.closed = true
	must(io.WriteString(conn.socket, c.arg(0).text))
	r.await(func() bool { return len(conn.inbox) > 0 })
	r.print(conn.name, conn.inbox[0])
}

// connect returns the connection of a command, and opens it if necessary.
func (r *run) connect(c command) *connection {
	if conn := r.connections[c.connection]; conn == nil || conn.closed {
		r.open(command{connection: c.connection})
	}
	return r.connections[c.connection]
}

// open takes the fields of the open frame, and node, user, password, mechanism and verbose.
func (r *run) open(c command) {
	user, password, mechanism := c.option("user"), c.option("password"), c.option("mechanism")
	verbose := c.option("verbose").isTrue()
	if user.null() {
		user = str("guest")
	}
	if password.null() {
		password = user
	}
	init := parse("sasl-init(mechanism=:PLAIN initial-response=binary(%q))", "\x00"+user.text+"\x00"+password.text)
	if !mechanism.null() {
		init = parse("sasl-init(mechanism=%s)", mechanism)
	}
	conn := r.dial(c.connection, c.option("node").uint())
	open := parse("open(container-id=%q hostname=%q)", c.connection, "vhost:"+r.vhost).with(c.named)
	for _, frame := range conn.handshake(init, open) {
		if frame.kind == "open" {
			frame = frame.without("container-id", "properties")
		}
		if frame.get("code").uint() != 0 || verbose && frame.kind != "sasl-mechanisms" {
			r.print(conn.name, frame)
		}
	}
}

func (r *run) session(c command) *session { return r.connect(c).session(linkChannel, nil) }

func (r *run) begin(c command) {
	r.print(c.connection, r.connect(c).session(linkChannel, c.named).begin)
}

func (r *run) end(c command) {
	s := r.session(c)
	s.ending = true
	s.write(parse("end()").with(c.named))
	r.await(s.gone)
}

func (r *run) close(c command) {
	conn := r.connect(c)
	conn.closing = true
	conn.write(0, parse("close()"), nil)
	r.await(func() bool { return conn.closed })
}

// drop closes the socket without a close frame.
func (r *run) drop(c command) {
	conn := r.connect(c)
	conn.closed = true
	check(conn.socket.Close())
}

func (r *run) kill(c command) { r.killNode(int(c.arg(0).uint())) }

func (r *run) frame(c command) { r.session(c).write(c.arg(0)) }

// window sets the incoming window of the session.
func (r *run) window(c command) {
	s := r.session(c)
	s.window = c.arg(0).uint()
	s.write(s.flow())
}

// attach takes the link's name, an address or a terminus, the fields of the attach frame, and verbose.
func (r *run) attach(c command) {
	l := &link{name: c.arg(0).text, sender: c.verb == "sender", verbose: c.option("verbose").isTrue()}
	r.links[l.name] = l
	r.session(c).attach(l, attachFrame(l.sender, c.arg(1)).with(c.named))
}

func attachFrame(sender bool, terminus value) value {
	attach, remote := parse("attach()"), "source"
	if sender {
		attach, remote = parse("attach(source=source())"), "target"
	}
	if terminus.null() || terminus.kind == "string" {
		terminus = value{kind: remote}.with(map[string]value{"address": terminus})
	}
	return attach.with(map[string]value{remote: terminus})
}

func (r *run) detach(c command) { r.links[c.arg(0).text].detach(c.named) }

// maxPayload is the most that send puts into one frame.
const maxPayload = 120 << 10

// send takes a link, sections, and the fields of the transfer frame. It waits for the outcome, if one is due.
func (r *run) send(c command) {
	l, payload := r.links[c.arg(0).text], encode(c.positional[1:]...)
	if l.frames == 0 && !c.named["more"].isTrue() {
		_, immutable := decodeMessage(payload)
		r.published[immutable] = true
	}
	for ; len(payload) > maxPayload; payload = payload[maxPayload:] {
		l.send(parseArguments("more=true").named, payload[:maxPayload])
	}
	name := l.send(c.named, payload)
	if !c.named["settled"].isTrue() && !c.named["more"].isTrue() && !c.named["aborted"].isTrue() {
		r.await(func() bool { return l.gone() || r.printed(name) })
	}
}

// credit takes a link, its new credit, and the fields of the flow frame. It waits for the reply to drain or echo,
// unless await is false.
func (r *run) credit(c command) {
	l := r.links[c.arg(0).text]
	flows, await := l.flows, c.option("await").text != "false"
	l.grant(c.arg(1).uint(), c.named)
	if await && (c.named["drain"].isTrue() || c.named["echo"].isTrue()) {
		r.await(func() bool { return l.gone() || l.flows > flows })
	}
}

// settle takes a link, the number of a delivery or a list of the first and the last, an outcome, and other fields.
func (r *run) settle(c command) {
	l, numbers := r.links[c.arg(0).text], c.arg(1).items
	if numbers == nil {
		numbers = []value{c.arg(1), c.arg(1)}
	}
	first, last := l.deliveries[numbers[0].uint()-1], l.deliveries[numbers[1].uint()-1]
	disposition := parse("disposition(role=true first=%d last=%d settled=true)", first, last)
	l.session.write(disposition.with(map[string]value{"state": c.arg(2)}).with(c.named))
}

// selectMessages reads a stream with a map of filters or an SQL expression, by default from the first offset. It prints
// the filters that the broker did not confirm, and the bodies of the messages.
func (r *run) selectMessages(c command) {
	filters := c.arg(1)
	if filters.kind == "string" {
		filters = parse("{:sql-filter=described(:amqp:sql-filter %q)}", filters.text)
	}
	if filters.get("offset").null() {
		filters.items = append(filters.items, parse(`{:offset=described(:rabbitmq:stream-offset-spec "first")}`).items...)
	}
	source := parse("source()").with(map[string]value{"address": c.arg(0), "filter": filters})
	l := r.session(c).attach(&link{name: "select", silent: true}, attachFrame(false, source))
	if l.gone() {
		return
	}
	var line []any
	for entry := range slices.Chunk(filters.items, 2) {
		if l.terminus().get("filter").get(entry[0].text).String() != entry[1].String() {
			line = append(line, "ignored", entry[0])
		}
	}
	l.grant(100, parseArguments("drain=true").named)
	r.await(func() bool { return l.gone() || l.flows > 0 })
	bodies := value{kind: "list"}
	for _, sections := range l.messages {
		bodies.items = append(bodies.items, value{kind: "word", text: sections[len(sections)-1].items[0].text})
	}
	r.print(append(line, bodies)...)
	l.detach(nil)
}

// request sends a management request, checks the envelope of the response, and returns its status and body.
func (r *run) request(c command, method, path string, body value) (status string, response value) {
	r.requests++
	id := parse("ulong(%d)", r.requests)
	properties := parse(`properties(message-id=%s to=%q subject=%q reply-to="$me")`, id, path, method)
	sections := r.connect(c).request(properties.with(c.named), body)
	if sections == nil {
		return "", value{}
	}
	status = sections[0].get("subject").text
	want := fmt.Sprintf(`properties(subject=%q correlation-id=%s) application{http:response="1.1"}`, status, id)
	if got := join(sections[:len(sections)-1]); got != want {
		r.print("unexpected envelope", got)
	}
	return status, sections[len(sections)-1].items[0]
}

func (r *run) manage(c command) {
	if status, body := r.request(c, c.verb, c.arg(0).text, c.arg(1)); status != "" {
		if body.kind == "list" {
			slices.SortFunc(body.items, func(a, b value) int { return strings.Compare(a.String(), b.String()) })
			for _, binding := range body.items {
				r.variables["location"] = binding.get("location").text
			}
		}
		r.print(status, body)
	}
}

// queue declares a queue with a name and optional arguments. It prints nothing if that succeeds.
func (r *run) queue(c command) {
	body := parse("{}")
	if !c.arg(1).null() {
		body.items = []value{str("arguments"), c.arg(1)}
	}
	if status, response := r.request(c, "PUT", "/queues/"+c.arg(0).text, body); status != "201" {
		r.print(status, response)
	}
}

// count prints the numbers of ready messages and consumers of a queue.
func (r *run) count(c command) {
	status, queue := r.request(c, "GET", "/queues/"+c.arg(0).text, value{})
	if status != "200" {
		r.print(status)
		return
	}
	r.print(queue.get("message_count").text, "ready,", queue.get("consumer_count").text, "consuming")
}

// http sends a request to the management API: a method, a path and an optional body. It must succeed.
func (r *run) http(c command) {
	url := "http://guest:guest@" + r.hosts[0] + ":15672/api/" + c.arg(1).text
	request := must(http.NewRequest(c.arg(0).text, url, strings.NewReader(c.arg(2).text)))
	request.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if body := must(io.ReadAll(response.Body)); response.StatusCode >= 300 {
		panic(fmt.Sprintf("%s: %s", response.Status, body))
	}
}
