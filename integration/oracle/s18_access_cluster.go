package main

import (
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["18-access-cluster"] = accessCluster }

// accessCluster sends the requests that concern no topic and no group, as users that have one permission on the cluster each. A step holds
// the error codes for all of them.
func accessCluster(r *run) {
	node := r.node()
	t := r.createTopic("t", 1)
	r.awaitTxnCoordinator()
	var bs []binding
	for _, x := range aclOperations {
		bs = append(bs, allowACL("cluster-"+x.name, x.op, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
	}
	r.createACLs(append(bs, allowACL("bob", kmsg.ACLOperationAll, kmsg.ACLResourceTypeCluster, "kafka-cluster"),
		allowACL("bob", kmsg.ACLOperationAll, kmsg.ACLResourceTypeCluster, "kafka-cluster").denied(),
		allowACL("carol", kmsg.ACLOperationAll, kmsg.ACLResourceTypeCluster, "kafka-cluster").prefixed())...)
	people := []*run{r.asUser("nobody")}
	who := []string{"nobody"}
	for _, x := range aclOperations {
		people, who = append(people, r.asUser("cluster-"+x.name)), append(who, x.name)
	}
	people, who = append(people, r.asUser("bob"), r.asUser("carol")), append(who, "all but all", "all, prefixed")
	each := func(step string, v int16, req kmsg.Request) {
		responses := map[string]any{}
		for i, p := range people {
			resp := p.requestUnrecorded(v, req)
			if resp == nil {
				responses[who[i]] = "closed or silent"
				continue
			}
			responses[who[i]] = errorCodes(reflect.ValueOf(resp).Elem())
		}
		r.record(Step{Name: step, API: kmsg.NameForKey(req.Key()), Version: v, Answer: responses})
	}

	broker := fmt.Sprint(node)
	cluster := kmsg.NewPtrDescribeClusterRequest()
	each("describe the cluster", 2, cluster)
	for i, p := range people {
		rights := kmsg.NewPtrDescribeClusterRequest()
		rights.IncludeClusterAuthorizedOperations = true
		r.queryOn(p, "the cluster with rights: "+who[i], 2, rights)
	}
	each("describe log directories", 4, kmsg.NewPtrDescribeLogDirsRequest())
	quorum := kmsg.NewPtrDescribeQuorumRequest()
	q := kmsg.NewDescribeQuorumRequestTopic()
	q.Topic, q.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
	quorum.Topics = append(quorum.Topics, q)
	each("describe the quorum", 2, quorum)
	each("describe settings of a broker", 4, describeConfigsRequest(ofBroker, broker, "message.max.bytes"))
	loggers := describeConfigsRequest(8, broker, "kafka")
	each("describe loggers of a broker", 4, loggers)
	each("describe settings of client metrics", 4, describeConfigsRequest(16, "x"))
	alterRequest := func(kind kmsg.ConfigResourceType, name, key, value string) *kmsg.IncrementalAlterConfigsRequest {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		x := incrementalAlterResource(name, change{opSet, key, value})
		x.ResourceType = kind
		req.Resources, req.ValidateOnly = append(req.Resources, x), true
		return req
	}
	each("alter settings of a broker", 1, alterRequest(ofBroker, broker, "message.max.bytes", "2000000"))
	each("alter loggers of a broker", 1, alterRequest(8, broker, "kafka", "INFO"))
	each("alter settings of client metrics", 1, alterRequest(16, "x", "interval.ms", "1000"))
	each("list settings", 1, kmsg.NewPtrListConfigResourcesRequest())
	move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	move.TimeoutMillis = 5000
	mt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	mp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	mt.Topic, mp.Replicas = t.name, []int32{node}
	mt.Partitions = append(mt.Partitions, mp)
	move.Topics = append(move.Topics, mt)
	each("reassign partitions", 0, move)
	moving := kmsg.NewPtrListPartitionReassignmentsRequest()
	moving.TimeoutMillis = 5000
	each("list reassignments", 0, moving)
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.TimeoutMillis = 5000
	et := kmsg.NewElectLeadersRequestTopic()
	et.Topic, et.Partitions = t.name, []int32{0}
	elect.Topics = append(elect.Topics, et)
	each("elect leaders", 2, elect)
	dirs := kmsg.NewPtrAlterReplicaLogDirsRequest()
	d := kmsg.NewAlterReplicaLogDirsRequestDir()
	dt := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	d.Dir, dt.Topic, dt.Partitions = "/no/such/directory", t.name, []int32{0}
	d.Topics = append(d.Topics, dt)
	dirs.Dirs = append(dirs.Dirs, d)
	each("move a log to another directory", 2, dirs)
	each("describe access rules", 3, allACLs())
	each("create an access rule", 3, createACLsRequest(allowACL("missing", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "missing")))
	each("delete access rules", 3, func() kmsg.Request {
		req := kmsg.NewPtrDeleteACLsRequest()
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType = 1, 1, 1, 1
		f.Principal = kmsg.StringPtr("User:missing")
		req.Filters = append(req.Filters, f)
		return req
	}())
	each("describe quotas", 1, kmsg.NewPtrDescribeClientQuotasRequest())
	quota := kmsg.NewPtrAlterClientQuotasRequest()
	quota.ValidateOnly = true
	qe := kmsg.NewAlterClientQuotasRequestEntry()
	qn := kmsg.NewAlterClientQuotasRequestEntryEntity()
	qo := kmsg.NewAlterClientQuotasRequestEntryOp()
	qn.Type, qn.Name, qo.Key, qo.Value = "client-id", kmsg.StringPtr("x"), "producer_byte_rate", 1000
	qe.Entity, qe.Ops = append(qe.Entity, qn), append(qe.Ops, qo)
	quota.Entries = append(quota.Entries, qe)
	each("alter quotas", 1, quota)
	secrets := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	su := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
	su.Name = "missing"
	secrets.Users = append(secrets.Users, su)
	each("describe SCRAM credentials of a user", 0, secrets)
	people[0].wait = 2 * time.Second
	r.queryOn(people[0], "describe SCRAM credentials of all users without a right", 0, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
	people[0].wait = r.wait
	scram := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	sd := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
	sd.Name, sd.Mechanism = "missing", 1
	scram.Deletions = append(scram.Deletions, sd)
	each("delete SCRAM credentials", 0, scram)
	features := kmsg.NewPtrUpdateFeaturesRequest()
	features.ValidateOnly, features.TimeoutMillis = true, 5000
	f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	f.Feature, f.MaxVersionLevel, f.UpgradeType = "no.such.feature", 1, 1
	features.FeatureUpdates = append(features.FeatureUpdates, f)
	each("update features", 2, features)
	gone := kmsg.NewPtrUnregisterBrokerRequest()
	gone.BrokerID = 999
	each("unregister a broker", 0, gone)
	each("telemetry subscriptions", 0, kmsg.NewPtrGetTelemetrySubscriptionsRequest())
	markers := kmsg.NewPtrWriteTxnMarkersRequest()
	wm, wt := kmsg.NewWriteTxnMarkersRequestMarker(), kmsg.NewWriteTxnMarkersRequestMarkerTopic()
	wm.ProducerID, wt.Topic, wt.Partitions = 999, t.name, []int32{0}
	wm.Topics = append(wm.Topics, wt)
	markers.Markers = append(markers.Markers, wm)
	each("write transaction markers", 1, markers)
	each("versions", 4, versions())
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKeys = 2, []string{"g:AAAAAAAAAAAAAAAAAAAAAQ:0"}
	r.waitFor(6, func() kmsg.Request { return find }, func(resp kmsg.Response) bool { // its topic is made at the first request
		return !notReady(resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode)
	})
	each("find a coordinator of share group state", 6, find)
	voter := kmsg.NewPtrRemoveRaftVoterRequest()
	voter.VoterID = 999
	each("remove a voter", 0, voter)
	token := kmsg.NewPtrDescribeDelegationTokenRequest()
	each("describe delegation tokens", 3, token)
	brokersOf := metadataOf()
	brokersOf.IncludeClusterAuthorizedOperations = true
	for i, p := range people {
		r.queryOn(p, "metadata with rights on the cluster: "+who[i], 10, brokersOf)
	}
	r.deleteACLs()
}

// errorCodes lists the error codes of a response in their order, and which of its lists are empty.
func errorCodes(v reflect.Value) map[string]any {
	m := map[string]any{}
	var codes []any
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				walk(v.Elem())
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if n := v.Type().Field(i).Name; n == "ErrorCode" {
					codes = append(codes, v.Field(i).Int())
				} else if n != "UnknownTags" {
					walk(v.Field(i))
				}
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		}
	}
	walk(v)
	m["codes"] = codes
	var empty []string
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.Len() == 0 {
			empty = append(empty, v.Type().Field(i).Name)
		}
	}
	m["empty"] = empty
	return m
}
