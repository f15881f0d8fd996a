package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
	"trine/internal/util/outbound"
)

// Connect opens a TCP connection to a remote URI, with TLS if the URI requires it. Pass the result to Open.
func Connect(ctx context.Context, u URI, policy *outbound.Policy) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, u.connectTimeout)
	defer cancel()
	config, err := u.tlsConfig(policy)
	if err != nil {
		return nil, err
	}
	socket, err := policy.Dial(ctx, u.host, u.port)
	if err != nil || !u.secure {
		return socket, err
	}
	outbound.AcceptCommonName(config)
	secured := tls.Client(socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, fmt.Errorf("TLS handshake failed: %w", explainTLS(err))
	}
	return secured, nil
}

func explainTLS(err error) error {
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return errors.New("the server's certificate is signed by an unknown authority; set cacertfile in the URI")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired: // its text contains the current time
		return errors.New("the server's certificate has expired or is not yet valid")
	}
	return outbound.Cause(err)
}

func (u URI) tlsConfig(policy *outbound.Policy) (*tls.Config, error) {
	config := &tls.Config{ServerName: cmp.Or(u.serverName, u.host), InsecureSkipVerify: u.skipVerify}
	if u.caFile != "" {
		ca, err := policy.ReadTLSFile(u.caFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("cacertfile %q contains no PEM certificate", u.caFile)
		}
	}
	if u.certFile == "" {
		return config, nil
	}
	cert, certErr := policy.ReadTLSFile(u.certFile)
	key, keyErr := policy.ReadTLSFile(u.keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("invalid certfile %q or keyfile %q: %w", u.certFile, u.keyFile, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// Open logs in over socket and opens the virtual host of u. The server shows the connection under name. Received
// messages count against budget, or wait in spool, which may be nil. Open closes the socket if it fails.
func Open(ctx context.Context, socket net.Conn, u URI, name string, budget *socket.Budget, spool *Spool) (*Conn, error) {
	reserved, _ := budget.Account().TryReserve(memory.Links, 0)
	c := &Conn{URI: u, socket: socket, account: budget.Account(), reserved: reserved, spool: spool,
		frameMax: u.frameMax, channels: map[uint16]*Channel{},
		done: make(chan struct{}), queued: make(chan struct{}, 1), released: make(chan struct{}, 1)}
	c.in = bufio.NewReaderSize(heartbeatReader{c}, readBufferSize)
	ctx, cancel := context.WithTimeout(ctx, u.connectTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	err := c.handshake(name)
	if !stop() {
		err = fmt.Errorf("the server did not complete the AMQP handshake within %s", u.connectTimeout)
	}
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	go c.readLoop()
	go c.writeLoop()
	return c, nil
}

func (c *Conn) handshake(name string) error {
	start, err := exchange[*wire.ConnectionStart](c, wire.ProtocolHeader[:])
	if err != nil {
		// What another kind of server sent is not reported, so that users cannot read from it.
		return fmt.Errorf("no AMQP 0-9-1 greeting (check the port, and whether it requires amqps://): %w", err)
	}
	c.ServerProperties = start.ServerProperties
	login, err := c.URI.startOk(strings.Fields(string(start.Mechanisms)), name)
	if err != nil {
		return err
	}
	tune, err := exchange[*wire.ConnectionTune](c, wire.AppendMethod(nil, 0, login))
	if err != nil {
		return fmt.Errorf("login failed: %w", err)
	}
	c.frameMax = negotiate(c.URI.frameMax, int(tune.FrameMax))
	c.channelMax = negotiate(c.URI.channelMax, int(tune.ChannelMax))
	if c.frameMax < wire.FrameMin {
		return fmt.Errorf("the server's frame_max of %d is too small", c.frameMax)
	}
	heartbeat := c.URI.heartbeat
	if c.URI.Local() {
		heartbeat = 0
	}
	request := wire.AppendMethod(nil, 0, &wire.ConnectionTuneOk{ChannelMax: uint16(c.channelMax),
		FrameMax: uint32(c.frameMax), Heartbeat: uint16(heartbeat)})
	request = wire.AppendMethod(request, 0, &wire.ConnectionOpen{VHost: c.URI.VHost})
	if _, err := exchange[*wire.ConnectionOpenOk](c, request); err != nil {
		return fmt.Errorf("cannot open virtual host %q: %w", c.URI.VHost, err)
	}
	c.heartbeat = time.Duration(heartbeat) * time.Second
	return nil
}

// negotiate returns the lower of two limits. The server's 0 means unlimited.
func negotiate(ours, theirs int) int { return min(ours, cmp.Or(theirs, ours)) }

// exchange sends a step of the handshake and reads the reply, which must be an M.
func exchange[M wire.Method](c *Conn, request []byte) (reply M, err error) {
	if _, err := c.socket.Write(request); err != nil {
		return reply, socketError(err)
	}
	f, err := c.readFrame()
	for err == nil && f.Type == wire.FrameHeartbeat {
		f, err = c.readFrame()
	}
	if err != nil {
		return reply, err
	}
	m, err := wire.ParseMethod(slices.Clone(f.Payload))
	if err != nil {
		return reply, errMalformed
	}
	switch m := m.(type) {
	case M:
		return m, nil
	case *wire.ConnectionClose:
		_, _ = c.socket.Write(wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{})) // the reason matters more
		return reply, replyError(m.Code, m.Text)
	}
	return reply, errMalformed
}

// startOk returns the login for the first of the URI's mechanisms that the server offers.
func (u URI) startOk(offered []string, name string) (*wire.ConnectionStartOk, error) {
	wanted := u.mechanisms
	if wanted == nil {
		wanted = []string{"PLAIN", "AMQPLAIN"}
	}
	i := slices.IndexFunc(wanted, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the server does not offer the authentication mechanism %s", strings.Join(wanted, " or "))
	}
	user, password := "guest", "guest"
	if u.login != nil {
		user = u.login.Username()
		if p, ok := u.login.Password(); ok {
			password = p
		}
	}
	var capabilities wire.Table
	for _, c := range []string{"publisher_confirms", "exchange_exchange_bindings", "basic.nack",
		"consumer_cancel_notify", "connection.blocked", "authentication_failure_close"} {
		capabilities = capabilities.PutBool(c, true)
	}
	m := &wire.ConnectionStartOk{Mechanism: wanted[i], Locale: "en_US", ClientProperties: wire.Table(nil).
		PutString("product", "Trine").PutString("connection_name", name).PutTable("capabilities", capabilities)}
	switch m.Mechanism {
	case "PLAIN":
		m.Response = []byte("\x00" + user + "\x00" + password)
	case "AMQPLAIN":
		m.Response = wire.Table(nil).PutString("LOGIN", user).PutString("PASSWORD", password)
	}
	return m, nil
}

// socketError returns the reason for a failed read or write.
func socketError(err error) error {
	var timeout net.Error
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe):
		return errors.New("the server closed the connection")
	case errors.As(err, &timeout) && timeout.Timeout():
		return errors.New("missed heartbeats from the server")
	}
	return outbound.Cause(err)
}
