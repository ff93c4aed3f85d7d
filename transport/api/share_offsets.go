package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// unknownLag is the lag of a share-partition without a start offset, or whose leader did not respond.
const unknownLag = -1

// handleDescribeShareGroupOffsets returns the start offsets of share groups. A partition without one has -1 and no error.
//
// v1 adds the lag (KIP-1226).
func handleDescribeShareGroupOffsets(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	named := map[string]int{}
	groups := slices.DeleteFunc(req.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) bool {
		named[g.GroupID]++
		return named[g.GroupID] > maxGroupRepeats
	})
	names := make([]string, len(groups))
	for i := range groups {
		names[i] = groups[i].GroupID
	}
	return wait(func(ctx context.Context) kmsg.Response {
		responses := h.eachGroup(ctx, r, toDescribe, names, func(i int) kmsg.Request {
			one := *req
			one.Groups = groups[i : i+1]
			return &one
		})
		if responses == nil {
			return nil
		}
		resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
		for i, a := range responses {
			g := a.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
			if groups[i].Topics == nil {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
					return !h.authorizeNoAudit(r, toDescribe, onTopic, t.Topic)
				})
			} else {
				h.rejectHiddenShareOffsets(r, g.Topics)
			}
			resp.Groups = append(resp.Groups, g)
		}
		h.rewindShareOffsets(ctx, resp.Groups)
		if req.Version >= 1 {
			h.addShareLags(ctx, resp.Groups)
		}
		return resp
	})
}

// rejectHiddenShareOffsets replaces the results for topics that the client may not describe with errors.
func (h *Handlers) rejectHiddenShareOffsets(r *transport.Request, topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
	for i := range topics {
		t := &topics[i]
		if h.authorize(r, toDescribe, onTopic, t.Topic) {
			continue
		}
		t.TopicID = record.TopicID{}
		for j := range t.Partitions {
			t.Partitions[j] = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
				Partition: t.Partitions[j].Partition, StartOffset: record.NoOffset,
				ErrorCode: code(errTopicAuthorization), ErrorMessage: message(errTopicAuthorization),
			}
		}
	}
}

// shareLagQuery is one ListOffsets request, for the partitions that a group has on one leader.
type shareLagQuery struct {
	leader        int32
	group         string
	readCommitted bool
	partitions    map[fetchKey]*shareLag
}

// shareLag is a position and the fields that receive its lag: several, if the request repeats the partition.
type shareLag struct {
	group.Position
	results []*int64
}

// addShareLags replaces the Lag fields, in which the coordinator has counted the finished records, with the lag.
func (h *Handlers) addShareLags(ctx context.Context, groups []kmsg.DescribeShareGroupOffsetsResponseGroup) {
	ctx, cancel := context.WithTimeout(ctx, txnCallTimeout)
	defer cancel()
	img := h.Metadata.Image()
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentGroups)
	for i := range groups {
		for _, q := range shareLagQueries(img, &groups[i]) {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				h.queryShareLag(ctx, q)
			})
		}
	}
	wg.Wait()
}

// shareLagQueries sets a group's lags to unknown, and returns the queries for them by leader.
func shareLagQueries(img *metadata.Image, g *kmsg.DescribeShareGroupOffsetsResponseGroup) map[int32]*shareLagQuery {
	queries := map[int32]*shareLagQuery{}
	for _, t := range g.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			position := group.Position{Offset: p.StartOffset, Finished: p.Lag}
			p.Lag = unknownLag
			known := img.Partition(record.PartitionID{Topic: t.TopicID, Partition: p.Partition})
			if known == nil || p.StartOffset < 0 || p.ErrorCode != 0 {
				continue
			}
			q := queries[known.Leader]
			if q == nil {
				q = &shareLagQuery{known.Leader, g.GroupID, img.ShareSettings(g.GroupID).ReadCommitted, map[fetchKey]*shareLag{}}
				queries[known.Leader] = q
			}
			key := fetchKey{topic: t.Topic, partition: p.Partition}
			if q.partitions[key] == nil {
				q.partitions[key] = &shareLag{Position: position}
			}
			q.partitions[key].results = append(q.partitions[key].results, &p.Lag)
		}
	}
	return queries
}

// queryShareLag stores the lags that a leader reports. The others stay unknown.
func (h *Handlers) queryShareLag(ctx context.Context, q *shareLagQuery) {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: metadata.NoNode}
	if q.readCommitted {
		req.IsolationLevel = readCommitted
	}
	for key, lag := range q.partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = key.partition, partition.LatestTimestamp
		dialect.RequestLag(&p.UnknownTags, lag.Offset)
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: key.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}})
	}
	resp, err := h.callNode(ctx, q.leader, req)
	if err != nil {
		h.log.Debug("failed to query a leader for the lag of a share group", "group", q.group, "leader", q.leader, "err", err)
		return
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			lag := q.partitions[fetchKey{topic: t.Topic, partition: p.Partition}]
			left, err := dialect.DecodeLeft(&p.UnknownTags)
			if err != nil || len(left) != 1 || lag == nil || p.ErrorCode != 0 {
				continue
			}
			for _, result := range lag.results {
				*result = lag.Lag(left[0].Next, p.Offset)
			}
		}
	}
}

// handleAlterShareGroupOffsets resets the start offsets of an empty share group, or creates the group with them.
func handleAlterShareGroupOffsets(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	if !h.authorize(r, toRead, onGroup, req.GroupID) {
		return body(group.Refuse(req, kerr.GroupAuthorizationFailed))
	}
	importEpoch, importErr := h.importEpoch(r, &req.UnknownTags)
	img := h.Metadata.Image()
	var rejected []kmsg.AlterShareGroupOffsetsResponseTopic
	allowed := *req
	allowed.Topics = nil
	for _, t := range req.Topics {
		topic, err := h.topicFor(r, toRead, img, t.Topic, record.TopicID{}, false)
		err = cmp.Or(importErr, err)
		if err == nil && importEpoch != metadata.NoImport {
			err = topic.Partitions[0].CheckWriter(importEpoch)
		}
		if err == nil {
			allowed.Topics = append(allowed.Topics, t)
			continue
		}
		result := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		errorCode, errorMessage := code(err), message(err)
		for _, p := range t.Partitions {
			result.Partitions = append(result.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: errorCode, ErrorMessage: errorMessage,
			})
		}
		rejected = append(rejected, result)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp, ok := h.callCoordinator(ctx, r, req.GroupID, &allowed).(*kmsg.AlterShareGroupOffsetsResponse)
		if !ok {
			return nil
		}
		if resp.ErrorCode == 0 {
			resp.Topics = append(rejected, resp.Topics...)
		}
		return resp
	})
}

// handleDeleteShareGroupOffsets deletes an empty share group's state of whole topics.
func handleDeleteShareGroupOffsets(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	if !h.authorize(r, toDelete, onGroup, req.GroupID) {
		return body(group.Refuse(req, kerr.GroupAuthorizationFailed))
	}
	var rejected []kmsg.DeleteShareGroupOffsetsResponseTopic
	allowed := *req
	allowed.Topics = nil
	for _, t := range req.Topics {
		if h.authorize(r, toRead, onTopic, t.Topic) {
			allowed.Topics = append(allowed.Topics, t)
			continue
		}
		rejected = append(rejected, kmsg.DeleteShareGroupOffsetsResponseTopic{
			Topic: t.Topic, ErrorCode: code(errTopicAuthorization), ErrorMessage: message(errTopicAuthorization),
		})
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp, ok := h.callCoordinator(ctx, r, req.GroupID, &allowed).(*kmsg.DeleteShareGroupOffsetsResponse)
		if !ok {
			return nil
		}
		if resp.ErrorCode == 0 {
			resp.Topics = append(rejected, resp.Topics...)
		}
		return resp
	})
}

func auditAlterShareGroupOffsets(a *audit) {
	req, resp := a.req.(*kmsg.AlterShareGroupOffsetsRequest), responseOf[kmsg.AlterShareGroupOffsetsResponse](a)
	if code := a.topLevelCode(resp.ErrorCode); code != 0 {
		a.addEvent("set offsets of", typeGroup, req.GroupID, code, nil, nil)
		return
	}
	codes := outcomes{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[t.Topic+"/"+number(p.Partition)] = p.ErrorCode
		}
	}
	var names, offsets []string
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			names = append(names, t.Topic+"/"+number(p.Partition))
			offsets = append(offsets, strconv.FormatInt(p.StartOffset, 10))
		}
	}
	a.eachOutcome("set offsets of", typeGroup, req.GroupID, codes, len(names), func(i int) (name, before, after string) {
		return names[i], "", offsets[i]
	})
	if checkedImportEpoch(&req.UnknownTags) != metadata.NoImport {
		for i := range a.events {
			a.events[i].Often = true // a mirror sets them every few seconds
		}
	}
}

func auditDeleteShareGroupOffsets(a *audit) {
	req, resp := a.req.(*kmsg.DeleteShareGroupOffsetsRequest), responseOf[kmsg.DeleteShareGroupOffsetsResponse](a)
	if code := a.topLevelCode(resp.ErrorCode); code != 0 {
		a.addEvent("delete offsets of", typeGroup, req.GroupID, code, nil, nil)
		return
	}
	codes := outcomes{}
	for _, t := range resp.Topics {
		codes[t.Topic] = t.ErrorCode
	}
	a.eachOutcome("delete offsets of", typeGroup, req.GroupID, codes, len(req.Topics), func(i int) (name, before, after string) {
		return req.Topics[i].Topic, "", "none"
	})
}
