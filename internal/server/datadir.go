package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"trine/internal/node"
	"trine/internal/server/configimport"
)

// misplacedVolume returns the mount point of a volume that the user of the container image has meant for the data, and
// that does not contain the data directory. It returns "" if there is none.
func (c *config) misplacedVolume() string {
	data, err := filepath.Abs(c.Data)
	if !c.inImage || c.alone() || err != nil {
		return ""
	}
	return configimport.Container{Environment: os.Environ(), Root: "/", Ignore: c.IgnoreVariables}.MisplacedVolume(data)
}

// checkVolumes refuses the first start of a container that would lose its data, or mix it with another broker's files.
// A subdirectory of that broker's volume is no safe default, because Kafka does not start with an unknown directory.
func (c *config) checkVolumes() error {
	if !c.inImage || c.alone() || node.Formed(c.Data) {
		return nil
	}
	const migrate = "Trine cannot read another broker's files; to move existing messages, see docs/MIGRATION.md"
	if owner := configimport.DataOwner(c.Data); owner != "" {
		return fmt.Errorf("data directory %s contains the data of %s: mount a new volume there.\n%s", c.Data, owner, migrate)
	}
	if point := c.misplacedVolume(); point != "" {
		return fmt.Errorf("a volume is mounted at %s, but Trine stores its data in %s, which would be lost with the container: "+
			"mount a new volume at %[2]s, as in -v trine:%[2]s, or accept the loss with %s=%[1]s.\n%[4]s",
			point, c.Data, variable("ignore-variables"), migrate)
	}
	return nil
}

// warnMisplacedVolume warns a container that already has data, and so passes checkVolumes.
func (c *config) warnMisplacedVolume(log *slog.Logger) {
	if point := c.misplacedVolume(); point != "" {
		log.Warn("data is not on the mounted volume and will be lost when the container is removed", "data", c.Data, "volume", point,
			"remedy", "stop the container, copy the data directory to a new volume, and mount that at "+c.Data)
	}
}

// checkDataAccess returns an error with the remedy if this process may not create files in the data directory.
func (c *config) checkDataAccess() error {
	dir := c.Data
	for {
		err := unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
		if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
			dir = parent
			continue
		}
		var info unix.Stat_t
		if !errors.Is(err, fs.ErrPermission) || unix.Stat(dir, &info) != nil {
			return nil // opening the directory reports other errors
		}
		remedy := fmt.Sprintf("create it, and run chown -R %d:%d %s", os.Geteuid(), os.Getegid(), c.Data)
		if dir == c.Data {
			remedy = fmt.Sprintf("run chown -R %d:%d %s, or run the node as its owner", os.Geteuid(), os.Getegid(), c.Data)
		}
		if c.inImage {
			remedy = fmt.Sprintf("use a named volume, run chown -R %d:%d on the host's directory, or start the container with --user %d:%d",
				os.Geteuid(), os.Getegid(), info.Uid, info.Gid)
		}
		return fmt.Errorf("open data directory %s: permission denied: user %d may not write to %s, which belongs to user %d; %s",
			c.Data, os.Geteuid(), dir, info.Uid, remedy)
	}
}
