// Package mqttfaults tests MQTT sessions, wills, retained messages and shared subscriptions while real nodes are
// killed, paused and isolated. Start with faults_test.go. It requires root, because the nodes have their own networks.
//
// CI runs a small scenario, which checks no times. The release tier adds the same checks at scale, and prints
// the times and the memory usage. Run these tests one at a time on an idle machine:
//
//	go test -tags full -v -timeout 30m -run AtScale ./tests/failure/mqttfaults
package mqttfaults
