// Package seaweedfs runs the SeaweedFS that tests/install downloads, for tests that need a real S3 server.
// It uses fixed ports, so call it under nodes.Main.
package seaweedfs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"trine/tests/support/nodes"
)

// Bucket is the server's only bucket.
const Bucket = "history"

// Env contains credentials that may read, write and list, but not create buckets.
var Env = []string{"AWS_ACCESS_KEY_ID=node-access-key", "AWS_SECRET_ACCESS_KEY=node-secret-key"}

const identities = `{"identities": [
  {"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "admin-secret-key"}], "actions": ["Admin"]},
  {"name": "node", "credentials": [{"accessKey": "node-access-key", "secretKey": "node-secret-key"}], "actions": ["Read", "Write", "List"]}]}`

// Start starts a server on a loopback address, and returns its endpoint. It requires authentication, and ends with the test.
func Start(t *testing.T) (endpoint string) {
	t.Helper()
	dir, host := t.TempDir(), nodes.Host()
	at := func(name string) string { return filepath.Join(dir, name) }
	nodes.Check(t, os.WriteFile(at("s3.json"), []byte(identities), 0o600))
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=" + host, "-ip.bind=" + host, "-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=256",
		"-volume.max=32", "-volume.minFreeSpace=100MiB", "-volume.port=8380", "-filer.localSocket=" + at("filer.sock"),
		"-s3", "-s3.config=" + at("s3.json"), "-s3.iam=false", "-s3.port.iceberg=0", "-s3.localSocket=" + at("s3.sock")}
	// Each gRPC port also has a socket in /tmp, which other test processes share in spite of their own network.
	for i, service := range []string{"master", "volume", "filer", "s3"} {
		port := 20000 + os.Getpid()%3000*4 + i
		args = append(args, fmt.Sprintf("-%s.port.grpc=%d", service, port))
		t.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", service, port)) })
	}
	server, err := nodes.StartOther(at("log"), nodes.Installed("seaweedfs", "bin", "weed"), args...)
	if err != nil {
		t.Fatalf("%v; to install SeaweedFS, run tests/install", err)
	}
	t.Cleanup(func() {
		server.Signal(syscall.SIGKILL)
		if server.Wait(context.Background()); t.Failed() {
			log := server.Output()
			t.Logf("end of the log of SeaweedFS:\n%s", log[max(0, len(log)-4000):])
		}
	})
	address := net.JoinHostPort(host, "8333")
	admin := nodes.Must(minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("admin", "admin-secret-key", ""),
		Region: "us-east-1", MaxRetries: 1}))(t)
	nodes.Poller{Timeout: 2 * time.Minute, Interval: 100 * time.Millisecond}.Await(t, "SeaweedFS to store an object", func() error {
		created := admin.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{}) // fails from the second attempt on
		// A new server may accept one upload, and then delay the next for 15 s while it waits for volume servers.
		for range 2 {
			_, err := admin.PutObject(t.Context(), Bucket, "ready", strings.NewReader("ready"), 5, minio.PutObjectOptions{})
			if err != nil {
				return errors.Join(created, err)
			}
		}
		return nil
	})
	return "http://" + address
}
