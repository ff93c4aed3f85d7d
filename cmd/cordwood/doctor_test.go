package main

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/cmd/cordwood/internal/admincmd"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/transport/client"
)

func runDoctor(t *testing.T, brokers string, args ...string) (v admincmd.DoctorView, code int) {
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
	require.Equal(t, cli.ExitUnreachable, code)
	require.Equal(t, []string{"connection-refused", "not-a-broker"}, v.Names())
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
	require.Equal(t, cli.ExitPartial, code, "%+v", v)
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
	require.Equal(t, cli.ExitPartial, code, "%+v", v)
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
	require.Equal(t, cli.ExitUnhealthy, code)
	require.Equal(t, []string{"advertised-unreachable"}, v.Names())
}
