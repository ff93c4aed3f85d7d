package mirror

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
)

// targetOperations are those that a copier needs on each of its topics.
var targetOperations = []kmsg.ACLOperation{
	kmsg.ACLOperationCreate, kmsg.ACLOperationWrite, kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
	kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
}

// checkSourcePermissions finds the topics that may be described but not read (KIP-430).
func (c *checker) checkSourcePermissions(ctx context.Context, names []string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{}, false, true
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, c.Source)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	for _, t := range resp.Topics {
		if known := t.AuthorizedOperations != math.MinInt32; known && t.Topic != nil && t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0 {
			c.problem(fmt.Errorf("source: the permission Read on topic %s is missing", *t.Topic))
		}
	}
	return nil
}

// checkTargetPermissions evaluates the ACLs for topics that do not exist yet. It only warns, because it cannot know the client's address
// as the nodes see it, nor the principal of a certificate.
func (c *checker) checkTargetPermissions(ctx context.Context, user string, groups []string) {
	if user == "" {
		return
	}
	authorizer, err := c.Target.Authorizer(ctx)
	if err != nil || authorizer.Mode != "enforce" { // without Describe on the cluster, Create has already failed
		return
	}
	check := func(kind kmsg.ACLResourceType, name string, operations ...kmsg.ACLOperation) {
		var missing []string
		for _, op := range operations {
			if !authorizer.Why(access.Question{Principal: access.Principal(user), Operation: op, Kind: kind, Name: name}).Allowed {
				missing = append(missing, access.OperationName(op))
			}
		}
		if len(missing) > 0 {
			c.warn("user %s lacks %s on %s %s, unless an ACL for its host allows that", user, strings.Join(missing, ", "),
				access.KindName(kind), name)
		}
	}
	for _, t := range c.plan.Topics {
		check(kmsg.ACLResourceTypeTopic, t.Name, targetOperations...)
	}
	for _, group := range groups {
		check(kmsg.ACLResourceTypeGroup, group, kmsg.ACLOperationRead)
	}
	if c.State.Spec.Quotas {
		check(kmsg.ACLResourceTypeCluster, access.ClusterName, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs)
	}
}
