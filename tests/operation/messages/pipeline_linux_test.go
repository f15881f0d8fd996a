//go:build full

package messages

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPipeToProduceConsumesNothing(t *testing.T) {
	t.Parallel()
	all := numbers(0, 10)
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			name := "piped-" + kind
			consume := fmt.Sprintf(source.consume, name)
			run(t, "", fmt.Sprintf(source.create, name))
			run(t, all, "produce "+name)
			run(t, "", "queue create copy-"+name)

			// The producer starts only after the consumer has written the messages.
			late := command(t, "produce copy-"+name)
			consumer, out := startPiped(t, consume)
			waitUntil(t, "the pipe has data", func() bool {
				n, _ := unix.Poll([]unix.PollFd{{Fd: int32(out.Fd()), Events: unix.POLLIN}}, 0)
				return n > 0
			})
			late.Stdin = out
			check(t, late.Run())
			if consumer.Wait() == nil {
				t.Error("the consumer succeeded")
			}
			contains(t, consumer.log.String(), "pipe to trine produce", "may have stored copies")

			// The producer is already reading when the consumer starts.
			early := command(t, "produce copy-"+name)
			read, in, err := os.Pipe()
			check(t, err)
			early.Stdin = read
			_, err = in.WriteString("first\n")
			check(t, errors.Join(err, early.Start(), read.Close()))
			waitUntil(t, "the producer has started", func() bool {
				return missing(run(t, "", "consume --peek copy-"+name), "first\n") == 0
			})
			consumer = command(t, consume)
			consumer.Stdout = in
			if consumer.Run() == nil {
				t.Error("the consumer succeeded")
			}
			check(t, errors.Join(in.Close(), early.Wait()))
			contains(t, consumer.log.String(), "Nothing was consumed", "write them to a file")
			contains(t, early.out.String(), "Produced 1 message ")

			if n := missing(run(t, "", consume), all); n > 0 {
				t.Errorf("%d messages were consumed", n)
			}
		})
	}
}
