//go:build full

package console

import "testing"

func TestUserIsBlockedAndUnblocked(t *testing.T) { runStories(t, sharedCluster(t), "blockedusers.mjs") }
