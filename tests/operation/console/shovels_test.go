//go:build full

package console

import "testing"

func TestShovelsAreManaged(t *testing.T) { runStories(t, sharedCluster(t), "shovels.mjs") }
