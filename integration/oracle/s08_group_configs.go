package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const ofGroup = kmsg.ConfigResourceTypeGroupConfig

func init() { scenarios["08-group-configs"] = groupConfigs }

// The settings of groups of the consumer protocol.
const (
	groupSession    = "consumer.session.timeout.ms"
	groupHeartbeat  = "consumer.heartbeat.interval.ms"
	groupAssignment = "consumer.assignment.interval.ms"
	groupOffload    = "consumer.assignor.offload.enable"
)

func groupConfigs(r *run) {
	r.node()
	group := r.topic("g")
	describe := func(step string, v int16, synonyms bool, keys ...string) {
		req := describeConfigsRequest(ofGroup, group, keys...)
		req.IncludeSynonyms = synonyms
		r.query(step, v, req)
	}
	for v := int16(1); v <= 4; v++ {
		describe(fmt.Sprintf("every key of a group that does not exist, v%d", v), v, false)
	}
	describe("every key with synonyms", 4, true)
	describe("a key that only brokers have", 4, false, "group.consumer.session.timeout.ms")
	describe("an unknown key", 4, false, "no.such.key")
	describe("a key that is not listed", 4, true, groupOffload)

	alter := func(step string, dryRun bool, resources ...kmsg.IncrementalAlterConfigsRequestResource) {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = dryRun
		for _, x := range resources {
			x.ResourceType = ofGroup
			req.Resources = append(req.Resources, x)
		}
		r.query(step, 1, req)
		r.barrier()
		describeSet := describeConfigsRequest(ofGroup, group)
		describeSet.IncludeSynonyms = true
		r.query(step+", then describe what is set", 4, describeSet, onlySet)
	}
	set := func(key, value string) {
		alter(fmt.Sprintf("%s = %q", key, value), applyChange, incrementalAlterResource(group, change{opSet, key, value}))
	}
	alter("deletes a key that is not set", applyChange, incrementalAlterResource(group, change{opDelete, groupSession, null}))
	alter("deletes an unknown key", applyChange, incrementalAlterResource(group, change{opDelete, "no.such.key", null}))
	for _, x := range [][]string{
		{groupSession, "45000", "60000", "soon", "", " 50000 ", "0", "-1", "2147483648"},
		{groupHeartbeat, "5000", "15000", "15001", "0"},
		{groupAssignment, "0", "15000", "15001", "-1"},
		{groupOffload, "false", "true", "x"},
		{"no.such.key", "1"}, {"retention.ms", "1"}, {"", "1"},
	} {
		for _, value := range x[1:] {
			set(x[0], value)
		}
	}
	// Cordwood allows shorter sessions and heartbeats, and longer sessions. What follows does not depend on them.
	for _, x := range [][2]string{{groupSession, "44999"}, {groupSession, "60001"}, {groupHeartbeat, "4999"}} {
		alter(fmt.Sprintf("only checked, bounds: %s = %q", x[0], x[1]), validateOnly,
			incrementalAlterResource(group, change{opSet, x[0], x[1]}))
	}
	alter("only checked, good", validateOnly, incrementalAlterResource(group, change{opSet, groupSession, "51000"}))
	alter("only checked, bad", validateOnly, incrementalAlterResource(group, change{opSet, groupSession, "x"}))
	alter("a null value", applyChange, incrementalAlterResource(group, change{opSet, groupSession, null}))
	alter("appends to a number", applyChange, incrementalAlterResource(group, change{opAppend, groupSession, "1"}))
	alter("a good and a bad value", applyChange,
		incrementalAlterResource(group, change{opSet, groupSession, "52000"}, change{opSet, groupHeartbeat, "x"}))
	alter("the same key twice", applyChange,
		incrementalAlterResource(group, change{opSet, groupSession, "53000"}, change{opSet, groupSession, "54000"}))
	alter("the same group twice", applyChange, incrementalAlterResource(group, change{opSet, groupSession, "53000"}),
		incrementalAlterResource(group, change{opDelete, groupSession, null}))
	alter("no change at all", applyChange, incrementalAlterResource(group))
	alter("a group without a name", applyChange, incrementalAlterResource("", change{opSet, groupSession, "50000"}))
	alter("a name that no topic may have", applyChange,
		incrementalAlterResource(r.topic("odd/name with spaces"), change{opSet, groupSession, "50000"}))
	for step, kinds := range [][]int8{{int8(ofGroup)}, nil} {
		req := kmsg.NewPtrListConfigResourcesRequest()
		req.ResourceTypes = kinds
		r.query([]string{"which groups have settings", "which resources have settings: the groups"}[step], 1, req, func(resp kmsg.Response) {
			a := resp.(*kmsg.ListConfigResourcesResponse)
			kept := a.ConfigResources[:0:0]
			for _, x := range a.ConfigResources {
				if x.Type == int8(ofGroup) && r.ownsName(x.Name) { // others may belong to other scenarios
					kept = append(kept, x)
				}
			}
			sortByName(kept, func(x kmsg.ListConfigResourcesResponseConfigResource) string { return x.Name })
			a.ConfigResources = kept
		})
	}
	alter("deletes a key", applyChange, incrementalAlterResource(group, change{opDelete, groupSession, null}))

	replace := func(step string, configs ...config) {
		req := kmsg.NewPtrAlterConfigsRequest()
		x := alterConfigsResource(group, configs...)
		x.ResourceType = ofGroup
		req.Resources = append(req.Resources, x)
		r.query(step, 2, req)
		r.barrier()
		r.query(step+", then describe what is set", 4, describeConfigsRequest(ofGroup, group), onlySet)
	}
	replace("one key replaces all", config{groupSession, "55000"})
	replace("an unknown key replaces all", config{"no.such.key", "1"})
	replace("no key clears all")
}
