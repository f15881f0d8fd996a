//go:build full

package stomp

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"trine/tests/support/nodes"
)

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	b := startTrine(t, 1, 3)
	t.Run("clients", func(t *testing.T) { runClients(t, b) })
	t.Run("receipts-survive-a-kill", func(t *testing.T) { testKillUnderReceipts(t, b.createVhost(t, "kill")) })
}

func runClients(t *testing.T, b *broker) {
	var running sync.WaitGroup
	for name, command := range map[string][]string{
		"stomp.py": {nodes.Installed("venv/bin/python"), "-B", "python/scenarios.py"},
		"stompjs":  {"env", "CLIENT_MODULES=" + nodes.Installed("node"), "node", "node/stompjs.mjs"},
		"spring": {"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
			"-cp", nodes.Installed("java/rabbitmq-4/lib/*"), "java/BrokerRelay.java"},
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				v := b.createVhost(t, name)
				certFile, keyFile := b.authority.Sign(int64(100+len(name)), pkix.Name{CommonName: name})
				ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
				defer cancel()
				program := exec.CommandContext(ctx, command[0], command[1:]...)
				program.Env = append(os.Environ(), "HOSTS="+strings.Join(b.hosts, ","), "VHOST="+v.name,
					"CA_FILE="+b.authority.File, "CERT_FILE="+certFile, "KEY_FILE="+keyFile)
				if output, err := program.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, output)
				}
			})
		})
	}
	running.Wait()
}

// testKillUnderReceipts kills the leader of a quorum queue while a client on that node and one on another node send
// with receipts. Every message with a receipt must then be in the queue.
func testKillUnderReceipts(t *testing.T, v vhost) {
	const window, beforeKill = 50, 500
	headers := []string{"destination", "/queue/orders", "x-queue-type", "quorum", "persistent", "true"}
	var mu sync.Mutex
	confirmed := map[string]bool{}
	// send keeps a window of messages in flight until more returns false or the connection fails.
	send := func(c *client, prefix string, more func(receipts int) bool) (receipts int) {
		for sent := 0; more(receipts); receipts++ {
			for ; sent < receipts+window; sent++ {
				id := prefix + strconv.Itoa(sent)
				_ = c.send("SEND", id, append([]string{"receipt", id}, headers...)...) // receive reports the failure
			}
			f, err := c.receive()
			if err != nil || f.Command != "RECEIPT" {
				break
			}
			if got, want := f.Get("receipt-id"), prefix+strconv.Itoa(receipts); got != want {
				t.Errorf("got receipt %s, want %s", got, want)
				break
			}
			mu.Lock()
			confirmed[f.Get("receipt-id")] = true
			mu.Unlock()
		}
		return receipts
	}

	// The queue's leader is on the node that declares it.
	local, remote := v.login(t, v.dial(t, 2)), v.login(t, v.dial(t, 1))
	nodes.Check(t, local.send("SEND", "first", append([]string{"receipt", "first"}, headers...)...))
	nodes.Must(local.receive())(t)
	eventually(t, func() error {
		var queue struct{ Leader string }
		if err := v.api("GET", "queues/kill/orders", "", &queue); err != nil || !strings.HasSuffix(queue.Leader, "3") {
			return fmt.Errorf("the leader is %q, want node 3 (%v)", queue.Leader, err)
		}
		return nil
	})
	killed := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		defer close(killed)
		n := send(local, "local-", func(receipts int) bool {
			if receipts == beforeKill {
				v.servers.Nodes[2].Signal(syscall.SIGKILL)
			}
			return true
		})
		if n < beforeKill {
			t.Errorf("the connection failed after %d receipts, before the kill", n)
		}
	})
	afterKill := 0
	send(remote, "remote-", func(int) bool {
		select {
		case <-killed:
			afterKill++
		default:
		}
		return afterKill < 4*window
	})
	running.Wait()

	// The last message marks the end of the queue. A failover may reject it, so the client tries again as usual.
	eventually(t, func() error {
		if send(v.login(t, v.dial(t, 1)), "last-", func(receipts int) bool { return receipts == 0 }) == 0 {
			return errors.New("no receipt after the kill")
		}
		return nil
	})
	t.Logf("%d messages have a receipt, %d of them after the kill", len(confirmed), afterKill)
	consumer := v.login(t, v.dial(t, 0))
	nodes.Check(t, consumer.send("SUBSCRIBE", "", "destination", "/amq/queue/orders", "id", "1"))
	for confirmed["last-0"] {
		f := nodes.Must(consumer.receive())(t)
		if f.Command != "MESSAGE" {
			t.Fatalf("got %s %q", f.Command, f.Body)
		}
		delete(confirmed, string(f.Body))
	}
	if len(confirmed) > 0 {
		t.Errorf("%d messages with a receipt were lost: %v", len(confirmed), confirmed)
	}
}
