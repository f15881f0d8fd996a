// Command release builds all release artifacts from the current checkout. Run it with `make dist`.
//
//	trine-VERSION-OS-ARCH.tar.gz    for Linux and macOS: programs, man pages, dashboards, licenses
//	trine_VERSION_ARCH.deb, .rpm    packages with a systemd service
//	trine-VERSION-image-ARCH.tar    a container image for docker load and podman load
//	trine-VERSION-OS-ARCH.cdx.json  the software bill of materials (CycloneDX)
//	trine-VERSION-deploy.tar.gz     files for Docker Compose and Kubernetes
//	trine-VERSION.tgz               the Helm chart
//	SHA256SUMS
//
// It is a separate Go module, so that its dependencies do not become the broker's.
package main
