package outage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"trine/internal/launch"
)

// Balanced makes the clients of StartLoad use the load balancer.
const Balanced = 0

// Load is a set of running clients. It is not safe for concurrent use.
type Load struct {
	dir       string
	prefix    string // of the flows' names
	clients   []*Client
	processes launch.Cluster
	offsets   map[string]int64 // how far each log has been read
	stops     []func()
	paused    atomic.Bool
	since     time.Time // when all flows first worked; a new consumer may skip earlier messages
	flows     map[string]*history
}

// CompileProbes compiles the Java probes into a directory.
func CompileProbes(repository, classes string) error {
	sources, err := filepath.Glob(filepath.Join(repository, "tests/support/outage/probes/*.java"))
	if err != nil {
		return err
	}
	libraries := installed("java/lib/*") + ":" + installed("java/rocketmq-5/lib/*") + ":" + installed("java/rabbitmq-4/lib/*")
	args := append([]string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-cp", libraries, "-d", classes}, sources...)
	if out, err := exec.Command("javac", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("failed to compile the probes (run tests/install --long): %w\n%s", err, out)
	}
	return nil
}

// StartLoad creates the clients' topics, starts the clients, and waits until all flows work. Unless machine is
// [Balanced], the clients get the addresses of all machines, and connect to that one first. The directory classes is
// the result of [CompileProbes].
func (s *cluster) StartLoad(ctx context.Context, classes string, machine int, clients ...*Client) (*Load, error) {
	l := &Load{prefix: "direct-", clients: clients, offsets: map[string]int64{}, flows: map[string]*history{}}
	if machine == Balanced {
		l.prefix = "balanced-"
	}
	var err error
	if l.dir, err = os.MkdirTemp(s.config.Dir, l.prefix+"clients-"); err != nil {
		return nil, err
	}
	for _, c := range clients {
		for _, flow := range c.flows {
			l.flows[l.prefix+flow] = &history{}
			if err := s.createTopic(ctx, c, l.prefix+flow); err != nil {
				return nil, err
			}
		}
	}
	err = l.start(ctx, s, classes, machine)
	if err == nil {
		err = l.AwaitFlowing(ctx, startTimeout)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	l.since = time.Now()
	return l, nil
}

func (l *Load) start(ctx context.Context, s *cluster, classes string, machine int) error {
	ctx, cancel := context.WithCancel(ctx)
	l.stops = append(l.stops, cancel)
	goLog, err := os.Create(filepath.Join(l.dir, "go.log"))
	if err != nil {
		return err
	}
	l.stops, l.offsets[goLog.Name()] = append(l.stops, func() { goLog.Close() }), 0
	processes := map[string]*launch.Process{}
	for _, c := range l.clients {
		addresses := []string{fmt.Sprintf("%s:%d", s.balancer(), c.port)}
		if machine != Balanced {
			addresses = s.addresses(machine, c.port)
		}
		for _, flow := range c.flows {
			if c.runtime == "go" {
				f := goFlow{goLog, &l.paused, l.prefix + flow, addresses}
				send, stop, err := goProbes[c.probe](ctx, f)
				if err != nil {
					return fmt.Errorf("start %s: %w", f.name, err)
				}
				l.stops = append(l.stops, stop)
				go f.sendUntilCanceled(ctx, send)
				continue
			}
			p := processes[c.runtime]
			if p == nil {
				p = l.newProcess(s.config.Repository, classes, c.runtime)
				processes[c.runtime], l.processes = p, append(l.processes, p)
				l.offsets[p.Log] = 0
			}
			p.Args = append(p.Args, c.probe, l.prefix+flow, strings.Join(addresses, ","))
		}
	}
	// Several JVMs that load their classes at the same time can exceed their clients' timeouts.
	for _, p := range l.processes {
		if err := p.Start(); err != nil {
			return err
		}
		lastFlow := p.Args[len(p.Args)-2]
		err := await(ctx, startTimeout, func() error {
			if p.PID() != 0 && !strings.Contains(p.Output(), lastFlow+" sent ") { // AwaitFlowing reports an exit
				return fmt.Errorf("%s has not connected; see %s", p.Name, p.Log)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *Load) pauseFile() string { return filepath.Join(l.dir, "pause") }

func (l *Load) newProcess(repository, classes, runtime string) *launch.Process {
	home := filepath.Join(l.dir, strings.ReplaceAll(runtime, "/", "-"))
	p := &launch.Process{Name: "probe " + runtime, Log: home + ".log"}
	if runtime == "python" {
		p.Program, p.Args = installed("venv/bin/python"), []string{filepath.Join(repository, "tests/support/outage/probes/probe.py"), l.pauseFile()}
		return p
	}
	p.Program, p.Args = "java", []string{"-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Duser.home=" + home}
	if runtime == RocketMQJava4.runtime { // as docs/operate/LOAD-BALANCER.md recommends for this consumer
		p.Args = append(p.Args, "-Drocketmq.client.pull.pullMaxIdleTime=3000", "-Drocketmq.client.rebalance.waitInterval=1000")
	}
	p.Args = append(p.Args, "-cp", classes+":"+installed(runtime, "*"), "Probe", l.pauseFile())
	return p
}

// Close stops the clients.
func (l *Load) Close() {
	l.processes.Kill()
	for _, stop := range l.stops {
		stop()
	}
}

// readEvents records the events that the probes have printed since the last call.
func (l *Load) readEvents() error {
	for name := range l.offsets {
		log, err := os.Open(name)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(io.NewSectionReader(log, l.offsets[name], 1<<40))
		if err = errors.Join(err, log.Close()); err != nil {
			return err
		}
		text = text[:bytes.LastIndexByte(text, '\n')+1]
		l.offsets[name] += int64(len(text))
		for line := range strings.Lines(string(text)) {
			_, line, _ = strings.Cut(line, "event ") // a library's output may precede it
			if fields := strings.SplitN(line, " ", 5); len(fields) == 5 {
				millis, timeErr := strconv.ParseInt(fields[0], 10, 64)
				number, numberErr := strconv.Atoi(fields[3])
				if h := l.flows[fields[1]]; h != nil && timeErr == nil && numberErr == nil {
					h.record(time.UnixMilli(millis), fields[2], number, strings.TrimSpace(fields[4]))
				}
			}
		}
	}
	return nil
}

// AwaitFlowing waits until all flows deliver their messages without errors and within a second.
func (l *Load) AwaitFlowing(ctx context.Context, timeout time.Duration) error {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	return await(ctx, timeout, func() error {
		for _, p := range l.processes {
			if p.PID() == 0 {
				giveUp()
				output := p.Output()
				return fmt.Errorf("%s has exited:\n%s", p.Name, output[max(0, len(output)-4000):])
			}
		}
		now := time.Now()
		if err := l.readEvents(); err != nil {
			return err
		}
		var stuck []string
		for name, h := range l.flows {
			if !h.flowing(now, time.Second) {
				stuck = append(stuck, name)
			}
		}
		if slices.Sort(stuck); len(stuck) > 0 {
			return fmt.Errorf("these flows do not work: %s; the logs are in %s", strings.Join(stuck, ", "), l.dir)
		}
		return nil
	})
}

// Pause stops the producers after their current message. All connections stay open.
func (l *Load) Pause() error {
	l.paused.Store(true)
	return os.WriteFile(l.pauseFile(), nil, 0o644)
}

// Resume reverses Pause.
func (l *Load) Resume() error {
	l.paused.Store(false)
	return os.Remove(l.pauseFile())
}

// Interruptions returns the worst result among the flows of each client, for the time from fault to end.
func (l *Load) Interruptions(fault, end time.Time) (map[*Client]Interruption, error) {
	err := l.readEvents()
	results := map[*Client]Interruption{}
	for _, c := range l.clients {
		var worst Interruption
		for _, flow := range c.flows {
			worst.merge(l.flows[l.prefix+flow].interruption(l.since, fault, end))
		}
		results[c] = worst
	}
	return results, err
}

// Abandonment returns when a client last failed to cancel the requests of a closed connection. Only the probe of
// [RocketMQJava5] reports that.
func (l *Load) Abandonment(c *Client) (last Abandonment, err error) {
	err = l.readEvents()
	for _, flow := range c.flows {
		at := l.flows[l.prefix+flow].abandoned
		if at.Producer.After(last.Producer) {
			last.Producer = at.Producer
		}
		if at.Consumer.After(last.Consumer) {
			last.Consumer = at.Consumer
		}
	}
	return last, err
}

// Finish stops the producers, and waits until all messages are answered and delivered, but at most for the timeout.
// It returns the results by flow. Only flows that ask for ordered delivery can have reordered messages.
func (l *Load) Finish(ctx context.Context, timeout time.Duration) (map[string]Delivery, error) {
	if err := l.Pause(); err != nil {
		return nil, err
	}
	time.Sleep(2 * sendInterval) // a producer may have checked the pause just before
	results := map[string]Delivery{}
	incomplete := errors.New("messages are outstanding")
	err := await(ctx, timeout, func() error {
		err := l.readEvents()
		for name, h := range l.flows {
			d := h.delivery(l.since)
			if !keepsOrder(name) {
				d.Reordered = nil
			}
			if results[name] = d; err == nil && len(d.Lost)+len(d.Unanswered) > 0 {
				err = incomplete
			}
		}
		return err
	})
	if errors.Is(err, incomplete) { // the results say which
		err = nil
	}
	return results, err
}
