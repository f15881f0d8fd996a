package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/haproxy"
	"trine/internal/cli/term"
	"trine/internal/protocol"
)

// A container engine chooses random ports only when it starts a container, and the node cannot discover them. With
// --await-ports, the node therefore waits on a Unix socket until trine node advertise sends them. The request is a JSON
// list of the command's arguments. The response is a JSON string with an error, or an empty one once the node is ready.

// portsSocketWait is how long trine node advertise waits for a starting node to open its socket.
const portsSocketWait = 20 * time.Second

func portsSocket() string { return filepath.Join(os.TempDir(), "trine-ports.sock") }

// AdvertiseCommand returns trine node advertise.
func AdvertiseCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "advertise PORT=HOST:PORT...",
		Short: "Set the published ports of a node that waits for them",
		Long: "Set the addresses at which a container's ports are published, and wait until the node is ready. Run this command\n" +
			"in the container of a node that was started with --await-ports, after each start.\n\n" +
			"Only Kafka, RocketMQ broker and RabbitMQ stream ports need this, because their clients connect to an advertised address.",
		Example: "  trine node advertise 9092=localhost:32771 10911=localhost:32772 5552=localhost:32773",
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := parsePublishedPorts(args); err != nil {
				return err
			}
			defer term.Waiting("waiting for the node")()
			return sendPublishedPorts(args)
		},
	}
}

// parsePublishedPorts returns the published address of each listen port.
func parsePublishedPorts(args []string) (map[string]string, error) {
	if len(args) == 0 {
		return nil, errors.New("specify at least one port and its published address, such as 9092=localhost:32771")
	}
	isPort := func(text string) bool {
		number, err := strconv.ParseUint(text, 10, 16)
		return err == nil && number != 0
	}
	published := map[string]string{}
	for _, arg := range args {
		port, address, _ := strings.Cut(arg, "=")
		host, outer, _ := net.SplitHostPort(address) // an invalid address has neither
		if !isPort(port) || !isPort(outer) || !haproxy.IsHost(host) || net.ParseIP(host).IsUnspecified() {
			return nil, fmt.Errorf("invalid argument %q: expected a port and the address that clients connect to, such as 9092=localhost:32771", arg)
		}
		if published[port] != "" {
			return nil, fmt.Errorf("port %s is specified twice", port)
		}
		published[port] = address
	}
	return published, nil
}

func sendPublishedPorts(args []string) error {
	conn, err := net.Dial("unix", portsSocket())
	for attempts := portsSocketWait / readyPoll; err != nil && attempts > 0 && !errors.Is(err, os.ErrPermission); attempts-- {
		time.Sleep(readyPoll)
		conn, err = net.Dial("unix", portsSocket())
	}
	if err != nil {
		return fmt.Errorf("no node is waiting for its ports: %w; start the node with --await-ports, "+
			"and run this command once, as the same user", err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(readyMax)) // fails only on a closed connection
	var problem string
	if err = json.NewEncoder(conn).Encode(args); err == nil {
		err = json.NewDecoder(conn).Decode(&problem)
	}
	if err != nil {
		return fmt.Errorf("the node did not become ready: %w; see its log", err)
	}
	if problem != "" {
		return errors.New(problem)
	}
	return nil
}

// awaitPorts waits until trine node advertise has sent valid addresses, and applies them. The caller must call confirm
// when the node is ready.
func (c *config) awaitPorts(ctx context.Context, log *slog.Logger) (confirm func() error, err error) {
	os.Remove(portsSocket()) // a killed container keeps its files
	l, err := net.Listen("unix", portsSocket())
	if err != nil {
		return nil, fmt.Errorf("open the socket for --await-ports: %w; set TMPDIR to a writable directory", err)
	}
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	if err := os.Chmod(portsSocket(), 0o600); err != nil {
		return nil, fmt.Errorf("open the socket for --await-ports: %w", err)
	}
	log.Info("waiting for the published ports; set them with trine node advertise")
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("wait for the published ports: %w", err)
		}
		respond := func(problem string) {
			_ = json.NewEncoder(conn).Encode(problem) // the command may have given up
			conn.Close()
		}
		_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second)) // fails only on a closed connection
		var args []string
		if err = json.NewDecoder(io.LimitReader(conn, 64<<10)).Decode(&args); err == nil {
			err = c.publish(args)
		}
		if err == nil {
			log.Info("advertising published ports", "ports", strings.Join(args, " "))
			return func() error { respond(""); return nil }, nil
		}
		respond(err.Error())
	}
}

// publish applies the arguments of trine node advertise. It changes nothing if one of them would have no effect.
func (c *config) publish(args []string) error {
	published, err := parsePublishedPorts(args)
	if err != nil {
		return err
	}
	next := *c
	next.published = published
	advertised := map[string]protocol.Listener{}
	for _, l := range next.listeners() {
		if _, port, err := net.SplitHostPort(*l.At); err == nil && l.Told != "" {
			advertised[port] = l
		}
	}
	for _, port := range slices.Sorted(maps.Keys(published)) {
		l, ok := advertised[port]
		if !ok {
			return fmt.Errorf("port %s is not advertised to clients (the advertised ports are: %s)",
				port, strings.Join(slices.Sorted(maps.Keys(advertised)), ", "))
		}
		if l.Told != published[port] {
			return fmt.Errorf("another setting advertises port %s (--%s) as %s; remove that setting, or omit the port", port, l.Flag, l.Told)
		}
	}
	c.published = published
	return nil
}
