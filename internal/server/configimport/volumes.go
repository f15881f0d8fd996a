package configimport

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"trine/internal/util/textfile"
)

// dataMountPoints matches the paths at which users mount the data volumes of other brokers' images.
const dataMountPoints = `/var/lib/rabbitmq(/data|/mnesia(/.*)?)?|/opt/bitnami/rabbitmq/\.rabbitmq/mnesia|` +
	`/bitnami(/rabbitmq(/mnesia)?|/kafka(/data)?)?|/var/lib/(kafka|redpanda)(/data)?|/tmp/(kraft-combined|kafka)-logs|/kafka|` +
	`/home/rocketmq(/store)?|/root/store|/mosquitto(/data)?`

// dataVariables specify the data directories of other brokers' images, separated by commas.
var dataVariables = []string{"RABBITMQ_MNESIA_BASE", "RABBITMQ_MNESIA_DIR", "RABBITMQ_DATA_DIR", "KAFKA_LOG_DIR", "KAFKA_LOG_DIRS",
	"KAFKA_CFG_LOG_DIR", "KAFKA_CFG_LOG_DIRS", "KAFKA_DATA_DIR"}

// disposableSource matches the sources of anonymous volumes and of Kubernetes' emptyDir volumes.
const disposableSource = `.*/[0-9a-f]{64}(/_data)?|.*/kubernetes\.io~empty-dir/.*`

// mount is a line of /proc/self/mountinfo.
type mount struct {
	source, point string
	readOnly      bool
	inMemory      bool
}

// persistent reports whether files on the mount outlive the container.
func (m mount) persistent() bool {
	return m.point != "/" && !m.inMemory && !whole(disposableSource).MatchString(m.source)
}

// mountTable lists the mounts of a container. A later entry hides an earlier one at the same point.
type mountTable []mount

// readMountTable returns an empty table on systems other than Linux.
func readMountTable(root string) (table mountTable) {
	text, _ := textfile.ReadUnchecked(filepath.Join(root, "/proc/self/mountinfo"), textfile.LargeMax)
	for line := range strings.Lines(string(text)) {
		before, fileSystem, _ := strings.Cut(line, " - ")
		if fields := strings.Split(before, " "); len(fields) >= 6 {
			table = append(table, mount{source: fields[3], point: unescapeMountPath(fields[4]),
				readOnly: strings.HasPrefix(fields[5], "ro"), inMemory: strings.HasPrefix(fileSystem, "tmpfs ")})
		}
	}
	return table
}

// unescapeMountPath decodes the kernel's octal escapes, such as \040 for a space.
func unescapeMountPath(escaped string) string {
	if name, err := strconv.Unquote(`"` + escaped + `"`); err == nil {
		return name
	}
	return escaped
}

// containing returns the mount that contains an absolute path.
func (t mountTable) containing(name string) mount {
	found := mount{point: "/"}
	for _, m := range t {
		if strings.HasPrefix(path.Clean(name)+"/", m.point+"/") && len(m.point) >= len(found.point) {
			found = m
		}
	}
	return found
}

// MisplacedVolume returns the mount point of a persistent volume at another broker's data path, if Trine's data
// directory would be lost with the container. Otherwise it returns "". data must be an absolute path.
func (c Container) MisplacedVolume(data string) string {
	table := readMountTable(c.Root)
	if table.containing(data).persistent() {
		return ""
	}
	candidates := slices.DeleteFunc(slices.Clone(table), func(m mount) bool { return !whole(dataMountPoints).MatchString(m.point) })
	for _, variable := range dataVariables {
		for dir := range strings.SplitSeq(c.getenv(variable), ",") {
			candidates = append(candidates, table.containing(strings.TrimSpace(dir)))
		}
	}
	for _, m := range candidates {
		if !m.persistent() || m.readOnly || (&Line{Name: m.point}).Matches(c.Ignore) {
			continue
		}
		if info, err := os.Stat(filepath.Join(c.Root, m.point)); err != nil || info.IsDir() {
			return m.point
		}
	}
	return ""
}

// DataOwner returns the name of the other broker whose data is in a directory, or "" if there is none.
func DataOwner(dir string) string {
	for _, marker := range []struct{ file, broker string }{{"mnesia", "RabbitMQ"}, {"meta.properties", "Kafka"}, {"commitlog", "RocketMQ"}} {
		if _, err := os.Lstat(filepath.Join(dir, marker.file)); err == nil {
			return marker.broker
		}
	}
	return ""
}
