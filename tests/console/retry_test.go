//go:build full

package console

import "testing"

func TestDelayedRetryIsConfiguredAndShown(t *testing.T) { runStories(t, sharedCluster(t), "retry.mjs") }
