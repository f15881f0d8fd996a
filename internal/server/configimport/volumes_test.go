package configimport

import (
	"fmt"
	"strings"
	"testing"
)

func TestVolumeAtAnotherBrokersDataPathIsFound(t *testing.T) {
	line := func(source, point, options, fileSystem string) string {
		return fmt.Sprintf("9 8 0:1 %s %s %s master:1 - %s /dev/a rw\n", source, point, options, fileSystem)
	}
	named := func(point string) string {
		return line("/var/lib/docker/volumes/mq/_data", point, "rw,relatime", "ext4")
	}
	anonymous := func(point string) string {
		return line("/var/lib/docker/volumes/"+strings.Repeat("0f", 32)+"/_data", point, "rw", "ext4")
	}
	const rabbit = "/var/lib/rabbitmq"
	for name, c := range map[string]struct{ mounts, variable, data, ignore, want string }{
		"no volume":            {},
		"RabbitMQ":             {mounts: named(rabbit), want: rabbit},
		"RabbitMQ node":        {mounts: named(rabbit + "/mnesia/rabbit@mq"), want: rabbit + "/mnesia/rabbit@mq"},
		"Bitnami":              {mounts: named("/bitnami"), want: "/bitnami"},
		"Kafka":                {mounts: named("/var/lib/kafka/data"), want: "/var/lib/kafka/data"},
		"RocketMQ":             {mounts: named("/home/rocketmq/store"), want: "/home/rocketmq/store"},
		"variable":             {mounts: named(`/my\040disk`), variable: "KAFKA_LOG_DIRS=/a, /my disk/logs", want: "/my disk"},
		"variable, no mount":   {mounts: named("/logs"), variable: "KAFKA_LOG_DIRS=/logs2"},
		"data in memory":       {mounts: named(rabbit) + line("/", "/data", "rw", "tmpfs"), want: rabbit},
		"data in the root":     {mounts: named(rabbit), data: "/elsewhere", want: rabbit},
		"both mounted":         {mounts: named(rabbit) + named("/data")},
		"data in the volume":   {mounts: named(rabbit), data: rabbit + "/trine"},
		"ignored":              {mounts: named(rabbit), ignore: rabbit},
		"anonymous volume":     {mounts: anonymous(rabbit)},
		"volume in memory":     {mounts: line("/", rabbit, "rw", "tmpfs")},
		"emptyDir":             {mounts: line("/pods/1/volumes/kubernetes.io~empty-dir/data", rabbit, "rw", "ext4")},
		"read-only volume":     {mounts: line("/x", rabbit, "ro,relatime", "ext4")},
		"mounted file":         {mounts: named(rabbit + "/mnesia/file")},
		"mounted certificates": {mounts: named("/bitnami/kafka/config/certs")},
	} {
		root := writeFiles(t, "/proc/self/mountinfo", line("/", "/", "rw", "overlay")+anonymous("/data")+c.mounts, rabbit+"/mnesia/file", "")
		if c.data == "" {
			c.data = "/data"
		}
		container := Container{Root: root, Environment: []string{c.variable}, Ignore: []string{c.ignore}}
		if got := container.MisplacedVolume(c.data); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
