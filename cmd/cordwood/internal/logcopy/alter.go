package logcopy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// controller addresses the controller directly: kgo would split a request by resource, and drop its private fields.
func (c *Conn) controller(ctx context.Context) (kmsg.Requestor, error) {
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	return c.Broker(int(cluster.ControllerID)), nil
}

// AddImportedPartitions raises the partition count of a claimed topic.
func (c *Conn) AddImportedPartitions(ctx context.Context, topic string, importEpoch, count int32) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.TimeoutMillis = []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}, c.requestTimeoutMillis()
	dialect.SetImportWriter(&req.UnknownTags, partition.Import{Epoch: importEpoch})
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	result, err := only(resp.Topics)
	if err != nil {
		return err
	}
	return client.Refused("topic "+topic, result.ErrorCode, result.ErrorMessage)
}

// SetImportedConfigs sets configs of a claimed topic.
func (c *Conn) SetImportedConfigs(ctx context.Context, topic string, importEpoch int32, configs map[string]string) error {
	return c.alterImported(ctx, topic, importedConfigsRequest(topic, importEpoch, configs))
}

// ValidateImportedConfigs returns the error that SetImportedConfigs would, and changes nothing.
func (c *Conn) ValidateImportedConfigs(ctx context.Context, topic string, importEpoch int32, configs map[string]string) error {
	req := importedConfigsRequest(topic, importEpoch, configs)
	req.ValidateOnly = true
	return c.alterImported(ctx, topic, req)
}

// IsConfigRefusal reports whether a change has failed because of a config in it, and not because of the topic, the sender or the cluster.
func IsConfigRefusal(err error) bool {
	refusals := []error{
		kerr.InvalidConfig, kerr.InvalidRequest, kerr.PolicyViolation, kerr.InvalidUpdateVersion, kerr.ReassignmentInProgress,
		kerr.EligibleLeadersNotAvailable,
	}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

func importedConfigsRequest(topic string, importEpoch int32, configs map[string]string) *kmsg.IncrementalAlterConfigsRequest {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: new(configs[name])})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	dialect.SetImportWriter(&req.UnknownTags, partition.Import{Epoch: importEpoch})
	return req
}

func (c *Conn) alterImported(ctx context.Context, topic string, req *kmsg.IncrementalAlterConfigsRequest) error {
	var refusal error // one is retriable, but lasts for as long as a partition is offline
	err := retry(ctx, c.timeout, func(ctx context.Context) error {
		to, err := c.controller(ctx)
		if err != nil {
			return err
		}
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return err
		}
		result, err := only(resp.Resources)
		if err != nil {
			return err
		}
		err = client.Refused("configs of "+topic, result.ErrorCode, result.ErrorMessage)
		if IsConfigRefusal(err) {
			refusal = err
			return nil
		}
		return err
	})
	return cmp.Or(err, refusal)
}
