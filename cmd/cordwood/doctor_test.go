package main

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/transport/client"
)

func runDoctor(t *testing.T, brokers string, args ...string) (v doctorView, code int) {
	t.Helper()
	r := cordwood(t, brokers, "", append([]string{"doctor", "-o", "json", "--timeout", "25s"}, args...)...)
	require.NoError(t, json.Unmarshal([]byte(r.out), &v), r.err)
	return v, r.code
}

func hopStatuses(c client.DoctorConnection) (statuses []string) {
	for _, h := range c.Hops {
		statuses = append(statuses, h.Status)
	}
	return statuses
}

func TestDoctorPassesNoCheckWithoutACluster(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	v, code := runDoctor(t, closedAddress(t)+","+web.Listener.Addr().String())
	require.Equal(t, exitUnreachable, code)
	require.Equal(t, []string{"connection-refused", "not-a-broker"}, v.names())
	require.Equal(t, []string{"passed", "failed", "not-checked", "not-checked", "not-checked", "not-checked"}, hopStatuses(v.Connections[0]))
	require.Equal(t, []string{"passed", "passed", "unused", "failed", "not-checked", "not-checked"}, hopStatuses(v.Connections[1]))
	for _, c := range v.Checks[1:] {
		require.Equal(t, client.StatusNotChecked, c.Status, c.Name)
	}
}

// Kafka 2.7 has none of DescribeCluster, DescribeTopicPartitions and ApiVersions v5.
func TestDoctorChecksAnOldKafkaAsFarAsItCan(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(kversion.V2_7_0()), kfake.SeedTopics(1, "orders"),
		kfake.ListenFn(kfaketest.Listen))
	require.NoError(t, err)
	defer kafka.Close()
	address := kafka.ListenAddrs()[0]
	v, code := runDoctor(t, address, "--ignore", "defaults-conflict")
	require.Equal(t, exitPartial, code, "%+v", v)
	require.Equal(t, []string{"passed", "passed", "unused", "passed", "unused", "passed"}, hopStatuses(v.Connections[1]))
	statuses := map[string]string{}
	for _, c := range v.Checks {
		statuses[c.Name] = c.Status
	}
	require.Equal(t, "passed", statuses["connections"])
	require.Equal(t, "passed", statuses["topics"])
	require.Equal(t, "not-checked", statuses["versions"])

	// Without DescribeConfigs, nothing tells which broker is behind an address.
	kafka.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.ClusterAuthorizationFailed.Code}}
		return resp, nil, true
	})
	v, code = runDoctor(t, address)
	require.Equal(t, exitPartial, code, "%+v", v)
	require.Equal(t, []string{"whether " + address + " leads to node 0: this requires DescribeConfigs on the cluster"}, v.Checks[0].NotChecked)

	host, port, err := net.SplitHostPort(closedAddress(t))
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	kafka.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.ControllerID, resp.Brokers = 0, []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
		return resp, nil, true
	})
	v, code = runDoctor(t, address)
	require.Equal(t, exitUnhealthy, code)
	require.Equal(t, []string{"advertised-unreachable"}, v.names())
}

func TestDoctorReportText(t *testing.T) {
	hops := func(statuses ...string) (out []client.DoctorHop) {
		for i, s := range statuses {
			out = append(out, client.DoctorHop{Name: client.DoctorHops[i], Status: s})
		}
		return out
	}
	const ok, off, skipped = client.StatusPassed, client.StatusUnused, client.StatusNotChecked
	report := &client.DoctorReport{
		Connections: []client.DoctorConnection{
			{Address: "localhost:9092", Hops: hops(ok, ok, off, ok, off, ok)},
			{Address: "n1\x1b[2J:9092", Node: new(int32(1)), Hops: hops(client.StatusFailed, skipped, skipped, skipped, skipped, skipped)},
		},
		Checks: []client.DoctorCheck{
			{Name: "connections", Status: client.StatusFailed, Covers: "addresses"},
			{Name: "health", Status: skipped, Covers: "disks", NotChecked: []string{"disk of node 1: no address leads to it"}},
		},
		Findings: []client.DoctorFinding{
			{Kind: "advertised-unreachable", Severity: client.SeverityError, Details: []string{"n1 does not resolve"}, Fix: "advertise another"},
			{Kind: "dev-mode", Severity: client.SeverityWarning},
		},
	}
	var out strings.Builder
	require.NoError(t, (&app{out: &out}).print(viewDoctor(report, []string{"dev-mode"})))
	golden(t, "doctor.txt", out.String())
	require.Equal(t, doctorIncomplete, viewDoctor(report, []string{"dev-mode", "advertised-unreachable"}).Verdict)
}
