//go:build full

package workloads

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
)

// stompConn is a minimal STOMP 1.2 client. It buffers its frames until it waits for one.
type stompConn struct {
	in  *bufio.Reader
	out *bufio.Writer
}

// openSTOMP takes the results of a dial function, and logs in.
func openSTOMP(socket net.Conn, err error) (*stompConn, error) {
	if err != nil {
		return nil, err
	}
	c := &stompConn{bufio.NewReader(socket), bufio.NewWriter(socket)}
	c.write(nil, "CONNECT", "accept-version:1.2", "host:/", "login:guest", "passcode:guest")
	_, _, err = c.expect("CONNECTED")
	return c, err
}

// write buffers a frame with a command and headers. The next call of expect returns any error.
func (c *stompConn) write(body []byte, lines ...string) {
	c.out.WriteString(strings.Join(lines, "\n") + "\n\n")
	c.out.Write(body)
	c.out.WriteByte(0)
}

func (c *stompConn) expect(want string) (headers map[string]string, body []byte, err error) {
	if err := c.out.Flush(); err != nil {
		return nil, nil, err
	}
	command, headers := "", map[string]string{}
	for {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return nil, nil, err
		}
		line = strings.TrimSuffix(line, "\n")
		if command == "" {
			command = line
			continue
		}
		if line == "" {
			break
		}
		name, value, _ := strings.Cut(line, ":")
		headers[name] = value
	}
	size, _ := strconv.Atoi(headers["content-length"]) // a frame without a body lacks the header
	body = make([]byte, size+1)
	_, err = io.ReadFull(c.in, body)
	if command != want {
		err = fmt.Errorf("got %s, want %s: %s: %.200q", command, want, headers["message"], body[:size])
	}
	return headers, body[:size], err
}

func (d rabbitDriver) connectSTOMP(ctx context.Context) (sender, error) {
	c, err := openSTOMP(dial(ctx, d.run.servers.Address(1, "stomp")))
	return func(ids []int) error {
		receipts := len(ids)
		send := []string{"SEND", "destination:/exchange/" + d.name + "/key", "persistent:true", fmt.Sprint("content-length:", d.size)}
		if d.feature == transactions {
			c.write(nil, "BEGIN", "transaction:t")
			for _, id := range ids {
				c.write(d.body(id), append(send, "transaction:t")...)
			}
			d.delayCommit(ctx)
			c.write(nil, "COMMIT", "transaction:t", "receipt:t")
			receipts = 1
		} else {
			for _, id := range ids {
				c.write(d.body(id), append(send, fmt.Sprint("receipt:", id))...)
			}
		}
		for range receipts {
			if _, _, err := c.expect("RECEIPT"); err != nil {
				return err
			}
		}
		return nil
	}, err
}

func (d rabbitDriver) consumeSTOMP(ctx context.Context, consumer int) error {
	c, err := openSTOMP(d.dialConsumer(ctx, consumer, d.consumerAddress(consumer, "stomp")))
	if err != nil {
		return err
	}
	c.write(nil, "SUBSCRIBE", "id:1", "destination:/amq/queue/"+d.queue(consumer), "ack:client-individual", fmt.Sprint("prefetch-count:", d.prefetch))
	for {
		headers, body, err := c.expect("MESSAGE")
		if err != nil {
			return err
		}
		d.receive(consumer, body)
		c.write(nil, "ACK", "id:"+headers["ack"])
	}
}
