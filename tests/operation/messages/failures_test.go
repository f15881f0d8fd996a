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
	"classic":  {"queue create %s", "consume %s --ack"},
	"quorum":   {"queue create %s --type quorum", "consume %s --ack"},
	"kafka":    {"topic create %s --partitions 3", "consume %[1]s --ack --group %[1]s"},
	"rocketmq": {"topic create %s --protocol rocketmq --queues 1", "consume %[1]s --ack --group %[1]s"},
}

// startPiped starts trine and returns the read end of its standard output.
func startPiped(t *testing.T, args string) (*process, *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	check(t, err)
	p := command(t, args)
	p.Stdout = w
	check(t, p.Start())
	check(t, w.Close())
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
			check(t, err)
			check(t, out.Close())
			check(t, p.Wait())
			got := string(line)

			// The process is killed while the pipe is full. What remains in the pipe is discarded.
			p, out = startPiped(t, consume)
			part := make([]byte, 9000*len(line))
			_, err = io.ReadFull(out, part)
			check(t, err)
			check(t, p.Process.Kill())
			_ = p.Wait()
			got += string(part)

			waitUntil(t, "all messages are consumed", func() bool { // requeuing takes a moment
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
	p, out := startPiped(t, "consume closed-pipe --ack")
	_, err := io.ReadFull(out, make([]byte, len(numbers(0, total/2))))
	check(t, errors.Join(err, out.Close(), p.Wait()))
	match := regexp.MustCompile(`read ([0-9,]+) messages? before it exited`).FindStringSubmatch(p.log.String())
	if match == nil {
		t.Fatalf("no count in %q", &p.log)
	}
	removed, _ := strconv.Atoi(strings.ReplaceAll(match[1], ",", ""))
	waitUntil(t, "the other messages remain", func() bool { return run(t, "", "consume closed-pipe --peek") == numbers(removed, total) })
}

func TestClosedPipeDoesNotCountTowardTheDeliveryLimit(t *testing.T) {
	t.Parallel()
	all := numbers(0, 50)
	run(t, "", "queue create limited --type quorum --argument x-delivery-limit=0")
	run(t, all, "produce limited")
	for _, host := range cluster.Hosts { // the leader's node and the others
		p, out := startPiped(t, "consume limited --ack --http "+host)
		_, err := io.ReadFull(out, make([]byte, 1))
		check(t, errors.Join(err, out.Close(), p.Wait()))
		contains(t, p.log.String(), "will return to", "--peek")
	}
	if got := run(t, "", "consume limited --ack"); got != all {
		t.Errorf("%d messages were dropped", missing(got, all))
	}
}

func TestFollowEndsWithTheCause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ create, flags, cause, want string }{
		"ended-closed":   {"queue create", "", "client close ADDRESS --reason maintenance --yes", "subscription ended: maintenance"},
		"ended-user":     {"queue create", "", "user delete ended-user --yes", "invalid username or password"},
		"ended-topic":    {"topic create", "", "topic delete ended-topic --yes", `"ended-topic": not found`},
		"ended-disabled": {"topic create --protocol rocketmq", "-g off", "group alter off --setting consumeEnable=false", "consumeEnable"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, "", c.create+" "+name)
			run(t, "", "user create "+name+" --password secret --tags administrator --grant /")
			run(t, "", "acl allow "+name+" --consumer --topic "+name+" --group off")
			if c.flags != "" {
				run(t, "", "group create off")
			}
			run(t, "a\n", "produce "+name)
			p := command(t, fmt.Sprintf("consume %[1]s --ack --follow --user %[1]s:secret %[2]s", name, c.flags))
			check(t, p.Start())
			waitUntil(t, "the message is printed", func() bool { return p.out.String() != "" })
			if strings.Contains(c.cause, "ADDRESS") {
				row := regexp.MustCompile(`amqp +(\S+) .*trine consume`)
				waitUntil(t, "the subscription is listed", func() bool {
					match := row.FindStringSubmatch(run(t, "", "client list "+name))
					if match != nil {
						c.cause = strings.Replace(c.cause, "ADDRESS", match[1], 1)
					}
					return match != nil
				})
				contains(t, run(t, "", "queue describe "+name), "trine-consume on node")
			}
			run(t, "", c.cause)
			if err := p.Wait(); err == nil || strings.Contains(p.log.String(), "no such stream") {
				t.Errorf("got %v and %q", err, &p.log)
			}
			contains(t, p.log.String(), c.want)
		})
	}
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
			check(t, err)
			check(t, producer.Start())
			lines := bufio.NewReader(out)
			for _, line := range []string{"a\n", "b\n"} { // each arrives although the input stays open
				_, err := io.WriteString(in, line)
				check(t, err)
				if got, err := lines.ReadString('\n'); got != line {
					t.Fatalf("got %q, %v; want %q: %s", got, err, line, &follower.log)
				}
			}
			check(t, follower.Process.Signal(os.Interrupt))
			check(t, follower.Wait())
			if rest := run(t, "", consume); rest != "" {
				t.Errorf("%q was printed but not acknowledged", rest)
			}
			check(t, producer.Process.Signal(os.Interrupt))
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
	check(t, err)
	check(t, p.Start())
	_, err = io.WriteString(in, numbers(0, 100_000)) // more than the command buffers
	check(t, err)
	check(t, p.Process.Signal(os.Interrupt))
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
			if run(t, "", "consume "+name+" --ack --count 9000 --http "+host) != numbers(i*9000, (i+1)*9000) {
				t.Errorf("%s: the messages from %s are incomplete or out of order", kind, host)
			}
		}
		rest := run(t, "", "consume "+name+" --ack --format json")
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
	check(t, p.Start())
	waitUntil(t, "the first message is printed", func() bool { return p.out.String() != "" })
	run(t, "", "topic alter growing --partitions 2")
	run(t, "new\n", "produce growing --partition 1")
	if check(t, p.Wait()); p.out.String() != "old\nnew\n" {
		t.Errorf("got %q", &p.out)
	}
}

func TestRevokedPermissionEndsASubscription(t *testing.T) {
	t.Parallel()
	run(t, "", "queue create revoked")
	run(t, "", "user create revoked --password secret --tags management --grant /")
	run(t, "a\n", "produce revoked")
	p := command(t, "consume revoked --ack --follow --user revoked:secret")
	check(t, p.Start())
	waitUntil(t, "the message is printed", func() bool { return p.out.String() != "" })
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
	check(t, errors.Join(err, p.Start()))
	_, err = io.WriteString(in, "first\n")
	check(t, err)
	run(t, "", "consume "+queue+" --ack --follow --count 1")
	return p, in
}

// prepareSingleReplicas creates a queue on node 1, and a topic with one partition and one message on each node.
func prepareSingleReplicas(t *testing.T) {
	run(t, "", "queue create single-queue --http "+cluster.Hosts[0])
	run(t, "", "topic create single-topic --partitions 3 --replicas 1")
	for i := range 3 {
		cluster.Place(t, fmt.Sprintf("kafka/single-topic/%d", i), i+1)
		run(t, numbers(i, i+1), fmt.Sprintf("produce single-topic --partition %d", i))
	}
}

// checkSingleReplicas uses the objects of prepareSingleReplicas while node 1 is down. Call the result after its restart.
func checkSingleReplicas(t *testing.T) (checkRecovery func()) {
	impatient := command(t, "consume single-topic --retry-timeout 1s")
	if err := impatient.Run(); err == nil || missing(impatient.out.String(), numbers(1, 3)) > 0 {
		t.Errorf("got %v and %q, want an error and the messages of the available partitions:\n%s", err, &impatient.out, &impatient.log)
	}
	contains(t, impatient.log.String(), "partition 0 is unavailable")

	consumer, producer := command(t, "consume single-topic"), command(t, "produce single-queue")
	producer.Stdin = strings.NewReader("late\n")
	check(t, errors.Join(consumer.Start(), producer.Start()))
	waitUntil(t, "both commands retry", func() bool {
		return strings.Contains(consumer.log.String(), "retrying") && strings.Contains(producer.log.String(), "node 1, which is down")
	})
	return func() {
		if err := errors.Join(consumer.Wait(), producer.Wait()); err != nil {
			t.Fatalf("%v: %s%s", err, &consumer.log, &producer.log)
		}
		if got := consumer.out.String() + run(t, "", "consume single-queue --ack"); missing(got, numbers(0, 3)+"late\n") > 0 {
			t.Errorf("got only %q", got)
		}
	}
}

// This test is not parallel, so it runs alone.
func TestCommandsSurviveTheLossOfTheirNode(t *testing.T) {
	followers := map[string]*process{}
	for _, kind := range []string{"quorum", "kafka"} {
		name := "failover-" + kind
		run(t, "", fmt.Sprintf(sources[kind].create, name))
		run(t, numbers(0, 1000), "produce "+name)
		p := command(t, fmt.Sprintf(sources[kind].consume, name)+" --follow")
		check(t, p.Start())
		waitUntil(t, "the first messages are printed", func() bool { return missing(p.out.String(), numbers(0, 1000)) == 0 })
		followers[name] = p
	}
	prepareSingleReplicas(t)
	run(t, "", "queue create failover-produced --type quorum")
	careful, carefulInput := startProducer(t, "failover-produced", "")
	persistent, persistentInput := startProducer(t, "failover-produced", "--at-least-once")
	cluster.Do(t, "pause", 1)
	for i, in := range []io.WriteCloser{carefulInput, persistentInput} {
		_, err := io.WriteString(in, numbers(i, i+1))
		check(t, errors.Join(err, in.Close()))
	}
	time.Sleep(300 * time.Millisecond) // so that the node probably dies during both requests
	cluster.Do(t, "kill", 1)

	check(t, persistent.Wait())
	want := numbers(0, 2)
	if careful.Wait() != nil {
		contains(t, careful.log.String(), "1 message not acknowledged but possibly stored")
		want = numbers(1, 2)
	}
	if got := run(t, "", "consume failover-produced --ack"); missing(got, want) > 0 {
		t.Errorf("got %q, want it to include %q", got, want)
	}
	for name, p := range followers {
		waitUntil(t, "the cluster accepts messages", func() bool {
			producer := command(t, "produce "+name)
			producer.Stdin = strings.NewReader(numbers(1000, 2000))
			return producer.Run() == nil
		})
		waitUntil(t, name+" is printed completely", func() bool { return missing(p.out.String(), numbers(0, 2000)) == 0 })
		check(t, p.Process.Signal(os.Interrupt))
		check(t, p.Wait())
		contains(t, p.log.String(), "retrying", "continuing on the node at")
	}
	checkRecovery := checkSingleReplicas(t)
	cluster.Do(t, "start", 1)
	checkRecovery()
	cluster.Until(t, 1, cluster.Whole)
}
