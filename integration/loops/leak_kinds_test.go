//go:build integration && linux

package loops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	fsmledger "cordwood/fsm/ledger"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// leak is one way in which an application creates state without end.
type leak struct {
	name   string
	holder fsmledger.Holder
	memory int64 // of a node in TestLeaks
	// step creates the n-th item. It returns errRefused if the ledger has refused that.
	step   func(s *leakStage, ctx context.Context, n int64) error
	remedy func(s *leakStage)
}

var errRefused = errors.New("refused")

const (
	leakingClient  = "job-*"
	leakedTopic    = "events"
	leakPartitions = 100
)

var (
	producerLeak = leak{"producers", fsmledger.ProducersOf(leakedTopic), 128 << 20, (*leakStage).newProducer, (*leakStage).raiseBudget}
	groupLeak    = leak{"groups", holderLike(fsmledger.Groups), 256 << 20, (*leakStage).newGroup, (*leakStage).deleteGroups}
	idLeak       = leak{"ids", holderLike(fsmledger.TransactionalIDs), 128 << 20, (*leakStage).newID, (*leakStage).raiseBudget}

	leaks = []leak{
		producerLeak, groupLeak, idLeak,
		{"share groups", holderLike(fsmledger.Groups), 256 << 20, (*leakStage).newShareGroup, (*leakStage).deleteGroups},
		{"topics", holderLike(fsmledger.Topics), 256 << 20, (*leakStage).newTopic, (*leakStage).deleteTopics},
		{"subjects", holderLike(fsmledger.Subjects), 256 << 20, (*leakStage).newSubject, (*leakStage).deleteSubjects},
		{
			"connections", fsmledger.Holder{Kind: fsmledger.Connections, Name: leakingClient, User: "ANONYMOUS"}, 256 << 20,
			(*leakStage).newConnection, (*leakStage).closeConnections,
		},
	}
)

func holderLike(kind fsmledger.Kind) fsmledger.Holder {
	return fsmledger.Holder{Kind: kind, Name: "run-*"}
}

func leakedName(n int64) string { return fmt.Sprint("run-", n) }

// refusedWith translates the error code of a response. refusal is the one that the ledger gives to that kind of request.
func refusedWith(refusal *kerr.Error, code int16) error {
	if code == refusal.Code {
		return errRefused
	}
	return kerr.ErrorForCode(code)
}

// leaders returns the nodes that lead a partition of the leaked topic, sorted. A node that rests after a stall of its disk leads none.
func (s *leakStage) leaders() []int32 {
	var nodes []int32
	for _, p := range s.topic.Partitions {
		if p.Leader >= 0 {
			nodes = append(nodes, p.Leader)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// newProducer writes one record to each partition that one node leads. A request without partitions would count as admitted.
func (s *leakStage) newProducer(ctx context.Context, n int64) error {
	leaders := s.leaders()
	if len(leaders) == 0 {
		return kerr.LeaderNotAvailable
	}
	leader := leaders[n%int64(len(leaders))]
	records := []record.NewRecord{{Value: []byte("leak"), Timestamp: time.Now().UnixMilli()}}
	header := record.NewHeader(0, records)
	header.ProducerID, header.ProducerEpoch, header.BaseSequence = 1<<40+n, 0, 0
	batch := record.AppendBatch(nil, header, record.AppendRecord(nil, &records[0], 0, header.BaseTimestamp))
	topic := kmsg.ProduceRequestTopic{Topic: leakedTopic, TopicID: s.topic.TopicID}
	for _, p := range s.topic.Partitions {
		if p.Leader == leader {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.Partition, Records: batch})
		}
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
	resp, err := req.RequestWith(ctx, s.culprit(n).Broker(int(leader)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return refusedWith(kerr.NotEnoughReplicas, p.ErrorCode)
			}
		}
	}
	return nil
}

// askCoordinator sends a request to the coordinator of a key, once. franz-go itself would retry a refusal.
func (s *leakStage) askCoordinator(ctx context.Context, n int64, keyType int8, key string, req kmsg.Request) (kmsg.Response, error) {
	find := &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKeys: []string{key}}
	found, err := find.RequestWith(ctx, s.culprit(n).Broker(s.c.Nodes[0].ID))
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(found.Coordinators[0].ErrorCode); err != nil {
		return nil, err
	}
	return s.culprit(n).Broker(int(found.Coordinators[0].NodeID)).Request(ctx, req)
}

func (s *leakStage) newGroup(ctx context.Context, n int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = leakedName(n), []kmsg.OffsetCommitRequestTopic{{Topic: leakedTopic, TopicID: s.topic.TopicID}}
	for p := range int32(leakPartitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
	}
	resp, err := s.askCoordinator(ctx, n, 0, req.Group, req)
	if err != nil {
		return err
	}
	return refusedWith(kerr.CoordinatorLoadInProgress, resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

// newShareGroup joins a share group, gives it state in all partitions, and leaves.
func (s *leakStage) newShareGroup(ctx context.Context, n int64) error {
	member := &kmsg.ShareGroupHeartbeatRequest{GroupID: leakedName(n), MemberID: "member", SubscribedTopicNames: []string{leakedTopic}}
	resp, err := s.askCoordinator(ctx, n, 0, member.GroupID, member)
	if err != nil {
		return err
	}
	if code := resp.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode; code != 0 {
		return refusedWith(kerr.CoordinatorLoadInProgress, code)
	}
	leave := &kmsg.ShareGroupHeartbeatRequest{GroupID: member.GroupID, MemberID: member.MemberID, MemberEpoch: -1}
	if _, err := s.askCoordinator(ctx, n, 0, member.GroupID, leave); err != nil {
		return err
	}
	offsets := &kmsg.AlterShareGroupOffsetsRequest{GroupID: member.GroupID}
	offsets.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: leakedTopic}}
	for p := range int32(leakPartitions) {
		offsets.Topics[0].Partitions = append(offsets.Topics[0].Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p})
	}
	if resp, err = s.askCoordinator(ctx, n, 0, member.GroupID, offsets); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
}

func (s *leakStage) newID(ctx context.Context, n int64) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = new(leakedName(n)+strings.Repeat("0", s.idPadding)), 60_000
	resp, err := s.askCoordinator(ctx, n, 1, *req.TransactionalID, req)
	if err != nil {
		return err
	}
	return refusedWith(kerr.CoordinatorLoadInProgress, resp.(*kmsg.InitProducerIDResponse).ErrorCode)
}

// newTopic also writes a record to each partition, after which that takes more memory.
func (s *leakStage) newTopic(ctx context.Context, n int64) error {
	const partitions = 20
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: leakedName(n), NumPartitions: partitions, ReplicationFactor: 3}}
	resp, err := req.RequestWith(ctx, s.culprit(n))
	if err != nil {
		return err
	}
	if err := refusedWith(kerr.PolicyViolation, resp.Topics[0].ErrorCode); err != nil {
		return err
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(s.c.Seeds()...), kgo.ClientID("job-4711"), kgo.DisableIdempotentWrite(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(100))
	if err != nil {
		return err
	}
	defer k.Close()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: leakedName(n), Partition: p})
	}
	return k.ProduceSync(ctx, records...).FirstErr()
}

func (s *leakStage) registry(ctx context.Context, method, path, body string) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, method, s.c.RegistryURLs()[0]+path, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, errors.Join(err, resp.Body.Close())
}

func (s *leakStage) register(ctx context.Context, subject string, size int64, doc string) error {
	body, err := json.Marshal(map[string]string{"schema": fmt.Sprintf(`{"type":"fixed","name":"F","size":%d,"doc":%q}`, size, doc)})
	if err != nil {
		return err
	}
	status, err := s.registry(ctx, http.MethodPost, "/subjects/"+subject+"/versions", string(body))
	if status == http.StatusUnprocessableEntity {
		return errRefused
	}
	return errors.Join(err, e2e.Check(status == http.StatusOK, status))
}

func (s *leakStage) newSubject(ctx context.Context, n int64) error {
	return s.register(ctx, leakedName(n), n, strings.Repeat("documentation ", 4000))
}

// newConnection opens one to the first node, and forgets it. A refusal may go unnoticed, because an idle connection is replaced.
func (s *leakStage) newConnection(_ context.Context, n int64) error {
	conn, err := net.Dial("tcp", s.c.Nodes[0].External)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.connections = append(s.connections, conn)
	s.mu.Unlock()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(fmt.Sprint("job-", n)))
	if _, err = conn.Write(formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)); err == nil {
		_, err = conn.Read(make([]byte, 4096))
	}
	if err != nil {
		return errRefused
	}
	return nil
}

func (s *leakStage) closeConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.connections {
		require.NoError(s.t, conn.Close())
	}
	s.connections = nil
}

func (s *leakStage) raiseBudget() {
	budget := e2e.Metric(s.t, s.c.Nodes[0], "cordwood_state_budget_bytes")
	s.c.CLIf("cluster config limits.state_bytes=%.0f", 3*budget).RequireExit(0)
}

// deleteGroups runs the command that health prints, with a shorter idle time.
func (s *leakStage) deleteGroups() {
	require.Contains(s.t, s.holder().Remedy, "cordwood group delete --pattern 'run-*' --idle 1h")
	s.deleteLeakedGroups()
}

func (s *leakStage) deleteLeakedGroups() {
	s.c.CLI("group", "delete", "--pattern", "run-*", "--idle", "1ms", "--yes").RequireExit(0)
}

func (s *leakStage) deleteTopics() {
	leaked := slices.DeleteFunc(s.c.TopicNames(), func(name string) bool { return !strings.HasPrefix(name, "run-") })
	for names := range slices.Chunk(leaked, 100) {
		s.c.CLI(append([]string{"topic", "delete", "--yes", "--timeout", "2m"}, names...)...).RequireExit(0)
	}
}

func (s *leakStage) deleteSubjects() {
	listed := s.c.CLI("schema", "list", "-o", "name", "--registry", s.c.RegistryURLs()[0]).RequireExit(0)
	for subject := range strings.FieldsSeq(listed.Stdout) {
		if !strings.HasPrefix(subject, "run-") {
			continue
		}
		for _, query := range []string{"", "?permanent=true"} {
			_, err := s.registry(s.t.Context(), http.MethodDelete, "/subjects/"+subject+query, "")
			require.NoError(s.t, err)
		}
	}
}
