// Package helm tests the chart in deploy/helm against a real Kubernetes control plane, without a container engine.
// The tests act as the scheduler and the kubelet: they run each pod as a trine process with its own network namespace
// and root directory. Start reading at cluster_test.go.
package helm
