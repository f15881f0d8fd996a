package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/cloud"
	"trine/internal/service/tier/s3/s3test"
)

// cluster is a broker that runs: Trine's nodes, or a peer's.
type cluster struct {
	o     *options
	row   *row
	trine bool
	nodes launch.Cluster // Trine's
	dir   string
	log   string // level of Trine's logs
	pprof bool   // its profiles are to be had, though none is asked for
	cores int    // GOMAXPROCS of Trine's nodes; 0 leaves the default
	home  int    // index of the node on which a load creates its queue or RocketMQ topic

	settings []string // additional flags of Trine's nodes, or lines of Kafka's or RabbitMQ's configuration

	rig *cloud.Rig // the emulated machines on which the nodes run, or nil

	bucket        *s3test.Server     // for tiered storage, or nil
	topicConfig   map[string]*string // of the topics that kafkaTopic creates
	kafkaReplicas int                // of those topics; 0 is one on each node

	tls *tls.Config // for clients; nil unless the cluster was started for a row with TLS

	kafka, amqp, mqtt, rocket []string  // where clients connect first
	at                        time.Time // when first had its acknowledgement
}

// The addresses of Trine's nodes: apart from the peers', which count from 127.0.0.1.
const trineBase = 51

func trineHost(i int) string { return fmt.Sprintf("127.0.0.%d", trineBase+i) }

// start begins an empty cluster and returns when it says that it serves.
func start(ctx context.Context, o *options, r *row, trine bool) (*cluster, error) {
	return (&cluster{o: o, row: r, trine: trine, log: "warn"}).start(ctx)
}

// startLogged is start for Trine, with more in the logs.
func startLogged(ctx context.Context, o *options, r *row, level string) (*cluster, error) {
	return (&cluster{o: o, row: r, trine: true, log: level}).start(ctx)
}

// startProfiled is start for Trine, with what tells how much memory is in use.
func startProfiled(ctx context.Context, o *options, r *row) (*cluster, error) {
	return (&cluster{o: o, row: r, trine: true, log: "warn", pprof: true}).start(ctx)
}

func (c *cluster) start(ctx context.Context) (*cluster, error) {
	c.dir = filepath.Join(c.o.work, c.row.name)
	c.addresses()
	if !c.trine {
		if err := c.empty(ctx); err != nil {
			return nil, err
		}
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return nil, err
	}
	if c.row.tls {
		if err := c.prepareTLS(); err != nil {
			return nil, fmt.Errorf("set up TLS: %w", err)
		}
	}
	if !c.trine {
		return c, c.startPeer(ctx)
	}
	err := c.startTrine(ctx)
	if l := c.row.layout; err == nil && l != nil && l.trine != "" {
		err = updateBrokerConfig(ctx, 0, l.trine)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// addresses fills in where clients connect.
func (c *cluster) addresses() {
	for i := range c.row.nodes {
		host := fmt.Sprintf("127.0.0.%d", i+1)
		if c.trine {
			host = trineHost(i)
		}
		c.kafka, c.amqp = append(c.kafka, host+":9092"), append(c.amqp, host+":5672")
		c.mqtt = append(c.mqtt, launch.Address(host, "mqtt"))
		if c.trine || i == 0 { // one NameServer serves the peer's brokers
			c.rocket = append(c.rocket, host+":9876")
		}
	}
}

// reach says whether somebody listens.
func reach(at string) error {
	c, err := net.DialTimeout("tcp", at, time.Second)
	if err == nil {
		c.Close()
	}
	return err
}

func (c *cluster) startTrine(ctx context.Context) error {
	if err := os.MkdirAll(c.dir, 0o750); err != nil {
		return err
	}
	n, replicas := c.row.nodes, min(c.row.nodes, 3)
	for i := range n {
		if at := trineHost(i) + ":7400"; reach(at) == nil {
			return fmt.Errorf("%s is in use; another benchmark may be running", at)
		}
	}
	for i := range n {
		host := trineHost(i)
		flags := []string{"--log-level", c.log, "--kafka-replicas", strconv.Itoa(replicas),
			"--kafka-min-in-sync", strconv.Itoa(replicas/2 + 1)}
		if c.o.profile != "" || c.pprof {
			flags = append(flags, "--pprof", host+":6060")
		}
		if c.row.replicated {
			flags = append(flags, "--replicas", "3")
		}
		if c.tls != nil {
			flags = append(flags, c.trineTLSFlags(host)...)
		}
		peers := launch.Peers(i+1, n, func(id int) string { return launch.Address(trineHost(id-1), "listen") })
		node := launch.Node{ID: i + 1, Host: host, Data: filepath.Join(c.dir, host), Peers: peers}
		if c.row.mqtt {
			node.Enable = []string{"mqtt"}
		}
		if strings.Contains(c.row.plugins, "stomp") {
			node.Enable = append(node.Enable, "stomp")
		}
		log := node.Data + ".log"
		if c.rig != nil {
			node.Data = c.rig.DataDir(node.ID)
		}
		p := node.Process(c.o.trine, append(flags, c.settings...)...)
		p.Log, p.Env = log, append(p.Env, launch.Unreplicated) // each row chooses its mode
		p.Env = append(p.Env, c.o.flushMode(c.row).trineEnv()...)
		if c.rig != nil {
			c.rig.Attach(node.ID, p)
		}
		if c.bucket != nil {
			p.Args, p.Env = append(p.Args, c.bucket.Flags()...), append(p.Env, c.bucket.Env()...)
		}
		if c.cores > 0 { // env replaces itself with the node, so the process ID is the node's
			p.Program, p.Args = "env", append([]string{fmt.Sprint("GOMAXPROCS=", c.cores), p.Program}, p.Args...)
		}
		c.nodes = append(c.nodes, p)
	}
	if err := c.nodes.Start(); err != nil {
		return err
	}
	return c.nodes.WaitReady(ctx, time.Minute)
}

// script runs a peer's script and gives what it prints.
func (c *cluster) script(ctx context.Context, args ...string) (string, error) {
	path := filepath.Join(c.o.peers, c.row.peer, c.row.peer)
	cmd := exec.CommandContext(ctx, path, args...)
	if c.row.peer == "kafka" && c.row.version != "" {
		cmd.Env = append(os.Environ(), "KAFKA_VERSION="+c.row.version)
	}
	if c.row.peer == "rabbitmq" {
		cmd.Env = append(os.Environ(), "RABBITMQ_EXTRA_CONF="+c.rabbitMQFile())
	}
	if c.rig != nil {
		cmd.Env = append(cmd.Environ(), "PEER_MACHINES="+c.rig.Dir(),
			fmt.Sprint("KAFKA_WAIT=", startLimit.Seconds()))
	}
	// A file and no pipe: the peer's processes keep it open.
	f, err := os.CreateTemp("", "trine-bench-*")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	err = cmd.Run()
	b, _ := os.ReadFile(f.Name())
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", c.row.peer, strings.Join(args, " "), err,
			bytes.TrimSpace(b))
	}
	return string(b), nil
}

// empty removes an earlier peer's data; one that runs belongs to somebody else.
func (c *cluster) empty(ctx context.Context) error {
	if pids := c.pids(); len(pids) > 0 {
		return fmt.Errorf("%s is already running (process %d); stop it first", c.row.peer, pids[0])
	}
	if c.row.peer == "rocketmq" {
		return nil // its start empties
	}
	_, err := c.script(ctx, "clean")
	return err
}

func (c *cluster) startPeer(ctx context.Context) error {
	args := []string{"start", "-n", strconv.Itoa(c.row.nodes)}
	if c.row.peer == "kafka" { // so that reset frees the disk space and page cache of deleted topics
		args = append(args, "-c", "log.segment.delete.delay.ms=100", "-c", "log.initial.task.delay.ms=1000")
		if c.tls != nil {
			args = append(args, c.kafkaTLSOptions()...)
		}
		if c.o.flushMode(c.row) == flushed {
			args = append(args, "-c", kafkaFlushed)
		}
		for _, setting := range c.settings {
			args = append(args, "-c", setting)
		}
	}
	if c.row.peer == "rabbitmq" {
		if err := c.configureRabbitMQ(); err != nil {
			return err
		}
	}
	if c.row.layout != nil {
		args = append([]string{"start"}, c.row.layout.peer...)
	}
	if c.row.version != "" && c.row.peer != "kafka" { // whose script is told by its environment
		args = append(args, "-v", c.row.version)
	}
	if c.row.plugins != "" {
		args = append(args, "-p", c.row.plugins)
	}
	_, err := c.script(ctx, args...)
	if err != nil {
		c.stop()
	}
	return err
}

func (c *cluster) rabbitMQFile() string { return filepath.Join(c.dir, "rabbitmq.conf") }

// configureRabbitMQ writes the file that RabbitMQ's script appends to the configuration of each node.
func (c *cluster) configureRabbitMQ() (err error) {
	var conf []byte
	if file := os.Getenv("RABBITMQ_EXTRA_CONF"); file != "" { // the generated file takes its place
		if conf, err = os.ReadFile(file); err != nil {
			return err
		}
	}
	lines := append([]string{string(conf)}, c.settings...)
	if c.tls != nil {
		lines = append(lines, c.rabbitMQTLSSettings()...)
	}
	if c.row.mqtt {
		lines = append(lines, rabbitMQMQTTSettings...)
	}
	if err := os.MkdirAll(c.dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(c.rabbitMQFile(), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// pids are the processes of the broker that run, of a peer's with all that they began.
func (c *cluster) pids() (all []int) {
	if c.trine {
		for _, n := range c.nodes {
			if pid := n.PID(); pid != 0 {
				all = append(all, pid)
			}
		}
		return all
	}
	add := func(s string) {
		if p, err := strconv.Atoi(strings.TrimSpace(s)); err == nil && p > 0 {
			all = append(all, p)
		}
	}
	if c.row.peer == "rocketmq" {
		out, _ := c.script(context.Background(), "status")
		for _, l := range strings.Split(out, "\n") {
			if f := strings.Fields(l); len(f) > 2 && f[2] != "down" {
				add(f[1])
			}
		}
	} else {
		for n := range 3 {
			if out, err := c.script(context.Background(), "pid", strconv.Itoa(n+1)); err == nil {
				add(out)
			}
		}
	}
	return descendants(all)
}

// stop ends the cluster and what it stored.
func (c *cluster) stop() {
	defer os.RemoveAll(c.dir)
	if !c.trine {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		verb := "clean"
		if c.row.peer == "rocketmq" {
			c.kill() // a graceful shutdown takes up to 40 s
			verb = "stop"
		}
		if _, err := c.script(ctx, verb); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
		return
	}
	c.kill()
}

// kill ends all processes of the cluster at once, and waits for it.
func (c *cluster) kill() {
	if c.trine {
		c.nodes.Kill()
		c.nodes = nil
		return
	}
	pids := c.pids()
	for _, p := range pids {
		syscall.Kill(p, syscall.SIGKILL)
	}
	for _, p := range pids {
		for end := time.Now().Add(5 * time.Second); statOf(p) != nil && (!gone(p) || time.Now().Before(end)); {
			time.Sleep(5 * time.Millisecond) // a peer's script takes what nobody has waited for as running
		}
	}
}

// again starts what was killed, on its old disk.
func (c *cluster) again(ctx context.Context) error {
	switch {
	case c.trine:
		return c.startTrine(ctx)
	case c.row.peer == "rocketmq":
		for _, name := range []string{"ns-1", "broker-a"} {
			if _, err := c.script(ctx, "restart", name); err != nil {
				return err
			}
		}
		return nil
	}
	_, err := c.script(ctx, "start")
	return err
}

// profiles fetches CPU profiles of Trine's nodes while a measurement runs; wait
// returns when they are written.
func (c *cluster) profiles(span time.Duration) (wait func()) {
	var all sync.WaitGroup
	if c.o.profile == "" || !c.trine {
		return all.Wait
	}
	for i := range c.nodes {
		name := fmt.Sprintf("%s-node%d.pprof", c.row.name, i+1)
		all.Go(func() { saveProfile(trineHost(i), span, filepath.Join(c.o.profile, name)) })
	}
	return all.Wait
}

// saveProfile writes a CPU profile of the node on host to a file.
func saveProfile(host string, span time.Duration, file string) {
	r, err := http.Get(fmt.Sprintf("http://%s:6060/debug/pprof/profile?seconds=%d", host, max(int(span.Seconds()), 1)))
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench: profile:", err)
		return
	}
	defer r.Body.Close()
	b, _ := io.ReadAll(r.Body)
	os.MkdirAll(filepath.Dir(file), 0o755)
	os.WriteFile(file, b, 0o644)
}
