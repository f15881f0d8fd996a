//go:build full

package console

import "testing"

func TestAuditLogIsSearched(t *testing.T) { runStories(t, sharedCluster(t), "audit.mjs") }
