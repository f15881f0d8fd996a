//go:build full

package messages

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// sources are the ways to consume with acknowledgments. The verb is a name.
var sources = map[string]struct{ create, consume string }{
	"classic":  {"queue create %s", "consume %s"},
	"quorum":   {"queue create %s --type quorum", "consume %s"},
	"kafka":    {"topic create %s --partitions 3", "consume %[1]s --group %[1]s"},
	"rocketmq": {"topic create %s --protocol rocketmq --queues 1", "consume %[1]s --group %[1]s"},
}

// startPiped starts trine and returns the read end of its standard output.
func startPiped(t *testing.T, args string) (*process, *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	p := command(t, args)
	p.Stdout = w
	must(t, p.Start())
	must(t, w.Close())
	t.Cleanup(func() { r.Close() })
	return p, r
}

func TestInterruptedConsumerLosesNothing(t *testing.T) {
	t.Parallel()
	all := numbers(0, 40_000)
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			name := "interrupted-" + kind
			consume := fmt.Sprintf(source.consume, name)
			run(t, "", fmt.Sprintf(source.create, name))
			run(t, all, "produce "+name)

			// All ten messages fit into the pipe, but the reader takes only the first.
			p, out := startPiped(t, consume+" --count 10")
			line := make([]byte, len(numbers(0, 1)))
			_, err := io.ReadFull(out, line)
			must(t, err)
			must(t, out.Close())
			must(t, p.Wait())
			got := string(line)

			// The process is killed while the pipe is full. What remains in the pipe is discarded.
			p, out = startPiped(t, consume)
			part := make([]byte, 9000*len(line))
			_, err = io.ReadFull(out, part)
			must(t, err)
			must(t, p.Process.Kill())
			_ = p.Wait()
			got += string(part)

			eventually(t, "all messages are consumed", func() bool { // requeuing takes a moment
				got += run(t, "", consume)
				return missing(got, all) == 0
			})
		})
	}
}

func TestClosedPipeReportsTheRemovedMessages(t *testing.T) {
	t.Parallel()
	const total = 20_000
	run(t, "", "queue create closed-pipe")
	run(t, numbers(0, total), "produce closed-pipe")
	p, out := startPiped(t, "consume closed-pipe")
	_, err := io.ReadFull(out, make([]byte, len(numbers(0, total/2))))
	must(t, errors.Join(err, out.Close(), p.Wait()))
	match := regexp.MustCompile(`read ([0-9,]+) messages? before it exited`).FindStringSubmatch(p.log.String())
	if match == nil {
		t.Fatalf("no count in %q", &p.log)
	}
	removed, _ := strconv.Atoi(strings.ReplaceAll(match[1], ",", ""))
	eventually(t, "the other messages remain", func() bool { return run(t, "", "consume closed-pipe --peek") == numbers(removed, total) })
}

func TestFollowAcknowledgesWhatItPrintedOnInterrupt(t *testing.T) {
	t.Parallel()
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			name := "followed-" + kind
			consume := fmt.Sprintf(source.consume, name)
			run(t, "", fmt.Sprintf(source.create, name))
			follower, out := startPiped(t, consume+" --follow")
			producer := command(t, "produce "+name)
			in, err := producer.StdinPipe()
			must(t, err)
			must(t, producer.Start())
			lines := bufio.NewReader(out)
			for _, line := range []string{"a\n", "b\n"} { // each arrives although the input stays open
				_, err := io.WriteString(in, line)
				must(t, err)
				if got, err := lines.ReadString('\n'); got != line {
					t.Fatalf("got %q, %v; want %q: %s", got, err, line, &follower.log)
				}
			}
			must(t, follower.Process.Signal(os.Interrupt))
			must(t, follower.Wait())
			if rest := run(t, "", consume); rest != "" {
				t.Errorf("%q was printed but not acknowledged", rest)
			}
			must(t, producer.Process.Signal(os.Interrupt))
			if _ = producer.Wait(); producer.ProcessState.ExitCode() != 130 {
				t.Errorf("the producer ended with %v", producer.ProcessState)
			}
			contains(t, producer.log.String(), "2 messages acknowledged")
		})
	}
}

func TestInterruptedProducerReportsTheExactCount(t *testing.T) {
	t.Parallel()
	run(t, "", "topic create counted --partitions 1")
	p := command(t, "produce counted")
	in, err := p.StdinPipe()
	must(t, err)
	must(t, p.Start())
	_, err = io.WriteString(in, numbers(0, 100_000)) // more than the command buffers
	must(t, err)
	must(t, p.Process.Signal(os.Interrupt))
	_ = p.Wait()
	match := regexp.MustCompile(`([0-9,]+) messages? acknowledged\n`).FindStringSubmatch(p.log.String())
	if match == nil {
		t.Fatalf("no count in %q", &p.log)
	}
	n, _ := strconv.Atoi(strings.ReplaceAll(match[1], ",", ""))
	if got := run(t, "", "consume counted"); n == 0 || got != numbers(0, n) {
		t.Errorf("the command reported %d messages, but the topic has %d", n, strings.Count(got, "\n"))
	}
}

func TestCountTakesNoSurplusFromAQueue(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		name := "exact-" + kind
		run(t, "", fmt.Sprintf(sources[kind].create, name))
		run(t, numbers(0, 21_000), "produce "+name)
		for i, host := range cluster.Hosts[:2] { // at least one of them is not the leader
			if run(t, "", "consume "+name+" --count 9000 --http "+host) != numbers(i*9000, (i+1)*9000) {
				t.Errorf("%s: the messages from %s are incomplete or out of order", kind, host)
			}
		}
		rest := run(t, "", "consume "+name+" --format json")
		if n, again := strings.Count(rest, "\n"), strings.Count(rest, "redelivered"); n != 3000 || again != 0 {
			t.Errorf("%s: %d messages remained, of which %d were redelivered", kind, n, again)
		}
	}
}

func TestFollowReadsNewPartitions(t *testing.T) {
	t.Parallel()
	run(t, "", "topic create growing --partitions 1")
	run(t, "old\n", "produce growing")
	p := command(t, "consume growing --follow --count 2")
	must(t, p.Start())
	eventually(t, "the first message is printed", func() bool { return p.out.String() != "" })
	run(t, "", "topic alter growing --partitions 2")
	run(t, "new\n", "produce growing --partition 1")
	if must(t, p.Wait()); p.out.String() != "old\nnew\n" {
		t.Errorf("got %q", &p.out)
	}
}

func TestRevokedPermissionEndsASubscription(t *testing.T) {
	t.Parallel()
	run(t, "", "queue create revoked")
	run(t, "", "user create revoked --password secret --tags management --grant /")
	run(t, "a\n", "produce revoked")
	p := command(t, "consume revoked --follow --user revoked:secret")
	must(t, p.Start())
	eventually(t, "the message is printed", func() bool { return p.out.String() != "" })
	run(t, "", "user grant revoked --read ^$")
	if err := p.Wait(); err == nil {
		t.Errorf("the command succeeded: %s", &p.log)
	}
}

// startProducer starts to produce to a queue, and waits until a first message has arrived.
func startProducer(t *testing.T, queue, flags string) (*process, io.WriteCloser) {
	t.Helper()
	p := command(t, "produce "+queue+" "+flags)
	in, err := p.StdinPipe()
	must(t, errors.Join(err, p.Start()))
	_, err = io.WriteString(in, "first\n")
	must(t, err)
	run(t, "", "consume "+queue+" --follow --count 1")
	return p, in
}

// This test is not parallel, so it runs alone.
func TestCommandsSurviveTheLossOfTheirNode(t *testing.T) {
	followers := map[string]*process{}
	for _, kind := range []string{"quorum", "kafka"} {
		name := "failover-" + kind
		run(t, "", fmt.Sprintf(sources[kind].create, name))
		run(t, numbers(0, 1000), "produce "+name)
		p := command(t, fmt.Sprintf(sources[kind].consume, name)+" --follow")
		must(t, p.Start())
		eventually(t, "the first messages are printed", func() bool { return missing(p.out.String(), numbers(0, 1000)) == 0 })
		followers[name] = p
	}
	run(t, "", "queue create failover-produced --type quorum")
	careful, carefulInput := startProducer(t, "failover-produced", "")
	persistent, persistentInput := startProducer(t, "failover-produced", "--at-least-once")
	cluster.Do(t, "pause", 1)
	for i, in := range []io.WriteCloser{carefulInput, persistentInput} {
		_, err := io.WriteString(in, numbers(i, i+1))
		must(t, errors.Join(err, in.Close()))
	}
	time.Sleep(300 * time.Millisecond) // so that the node probably dies during both requests
	cluster.Do(t, "kill", 1)

	must(t, persistent.Wait())
	want := numbers(0, 2)
	if careful.Wait() != nil {
		contains(t, careful.log.String(), "1 message not acknowledged but possibly stored")
		want = numbers(1, 2)
	}
	if got := run(t, "", "consume failover-produced"); missing(got, want) > 0 {
		t.Errorf("got %q, want it to include %q", got, want)
	}
	for name, p := range followers {
		eventually(t, "the cluster accepts messages", func() bool {
			producer := command(t, "produce "+name)
			producer.Stdin = strings.NewReader(numbers(1000, 2000))
			return producer.Run() == nil
		})
		eventually(t, name+" is printed completely", func() bool { return missing(p.out.String(), numbers(0, 2000)) == 0 })
		must(t, p.Process.Signal(os.Interrupt))
		must(t, p.Wait())
		contains(t, p.log.String(), "retrying")
	}
	cluster.Do(t, "start", 1)
	cluster.Until(t, 1, cluster.Whole)
}
