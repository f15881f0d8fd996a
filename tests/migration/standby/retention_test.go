package standby

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"trine/tests/migration/standby/site"
)

func TestRocketMQRetentionSurvivesNodesWithoutTheSetting(t *testing.T) {
	t.Parallel()
	start := func(settings string) *site.Site {
		return site.Start(t, site.Options{Nodes: 1, Flags: []string{"--rocketmq-settings", settings}})
	}
	// maxMessageSize shows that the node has stored the settings of its start.
	expectRetention := func(name string, s *site.Site, size string) {
		var description string
		site.Eventually(t, func() error {
			description = s.Run(t, "broker", "describe", "broker-1")
			if !regexp.MustCompile(`maxMessageSize\W+` + size).MatchString(description) {
				return fmt.Errorf("the %s lacks maxMessageSize=%s:\n%s", name, size, description)
			}
			return nil
		})
		if !regexp.MustCompile(`fileReservedTime\W+720`).MatchString(description) {
			t.Errorf("the %s lacks fileReservedTime=720:\n%s", name, description)
		}
	}
	primary := start("fileReservedTime=720,maxMessageSize=1000")
	standby, restored := start("maxMessageSize=2000"), start("maxMessageSize=2000")
	expectRetention("primary", primary, "1000")
	file := filepath.Join(t.TempDir(), "backup")
	primary.Run(t, "backup", "create", file)
	restored.Run(t, "backup", "restore", file)
	standby.Follow(t, primary)
	standby.Run(t, "link", "switch", site.Link)
	for name, s := range map[string]*site.Site{"new primary": standby, "restored cluster": restored} {
		s.Kill()
		s.Restart(t)
		expectRetention(name, s, "2000")
	}
}
