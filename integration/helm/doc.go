// Package helm tests the chart in configs/helm. `make helm-test` runs it.
//
// Helm, etcd, kube-apiserver and kube-controller-manager are the real programs (control_plane_test.go). The scheduler and the kubelet
// (kubelet_test.go), the container runtime (container_test.go) and the cluster DNS (dns_test.go) are simulated. Everything runs in
// network, mount and PID namespaces of the test's own (main_test.go), so it needs Linux and root, and cannot reach another cluster.
package helm
