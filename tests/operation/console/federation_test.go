//go:build full

package console

import "testing"

func TestFederationIsManaged(t *testing.T) { runStories(t, sharedCluster(t), "federation.mjs") }
