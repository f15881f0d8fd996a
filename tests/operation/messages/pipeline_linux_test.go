//go:build full

package messages

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestPipeConsumesNothingWithoutAck(t *testing.T) {
	t.Parallel()
	all := numbers(0, 10)
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			name := "piped-" + kind
			withAck := fmt.Sprintf(source.consume, name)
			consume := strings.Replace(withAck, " --ack", "", 1)
			run(t, "", fmt.Sprintf(source.create, name))
			run(t, all, "produce "+name)
			refused(t, consume, "standard output is a pipe")

			ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
			check(t, err)
			defer syscall.Close(ends[0])
			socket := os.NewFile(uintptr(ends[1]), "socket")
			defer socket.Close()
			p := command(t, consume)
			p.Stdout = socket
			if p.Run() == nil {
				t.Error("the command wrote to a socket without --ack")
			}

			if n := missing(run(t, "", consume+" --peek"), all); n > 0 {
				t.Errorf("--peek omitted %d messages", n)
			}
			file, err := os.Create(t.TempDir() + "/messages")
			check(t, err)
			defer file.Close()
			p = command(t, consume)
			p.Stdout = file
			check(t, p.Run())
			written, err := os.ReadFile(file.Name())
			check(t, err)
			if n := missing(string(written), all); n > 0 {
				t.Errorf("%d messages were consumed before they were written to a file", n)
			}
			if rest := run(t, "", withAck); rest != "" {
				t.Errorf("%q was written to a file, but not consumed", rest)
			}
		})
	}
}
