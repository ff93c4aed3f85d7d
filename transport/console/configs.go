package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// describeConfigs returns the configs of one resource, with their synonyms and documentation.
func (q *apiRequest) describeConfigs(kind kmsg.ConfigResourceType, name string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	resp, err := req.RequestWith(q, q.client)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, fmt.Errorf("DescribeConfigs returned %d results for one resource", len(resp.Resources))
	}
	r := &resp.Resources[0]
	return r.Configs, client.Refused(name, r.ErrorCode, r.ErrorMessage)
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// topicSettings returns a topic's configs. A default is what the topic would have without its own value, which depends on the broker
// configs and, for min.insync.replicas, on the replication factor.
func (q *apiRequest) topicSettings(t *client.Topic) ([]Setting, error) {
	configs, err := q.describeConfigs(kmsg.ConfigResourceTypeTopic, t.Name)
	if err != nil {
		return nil, err
	}
	out := []Setting{}
	for i := range configs {
		c := &configs[i]
		definition, known := metadata.LookupSetting(c.Name)
		if !known {
			continue
		}
		s := Setting{Name: c.Name, Value: orEmpty(c.Value), Default: definition.Default, Doc: definition.Documentation(),
			NoEffect: t.NoEffect[c.Name], Overridden: c.Source == kmsg.ConfigSourceDynamicTopicConfig}
		for _, synonym := range c.ConfigSynonyms {
			if synonym.Source != kmsg.ConfigSourceDynamicTopicConfig {
				s.Default = orEmpty(synonym.Value)
				break
			}
		}
		out = append(out, s)
	}
	for _, name := range []string{metadata.SettingAppendConditions, metadata.SettingDeletionProtection} { // described only once they are set
		definition, _ := metadata.LookupSetting(name)
		if !slices.ContainsFunc(out, func(s Setting) bool { return s.Name == name }) {
			out = append(out, Setting{Name: name, Value: definition.Default, Default: definition.Default, Doc: definition.Documentation()})
		}
	}
	return out, nil
}

// brokerConfigList holds a node's effective configs, by name.
type brokerConfigList struct {
	Configs []brokerConfig `json:"configs"`
}

type brokerConfig struct {
	Name        string `json:"name"`
	Value       string `json:"value"`
	Source      string `json:"source"` // node, cluster, static or default
	Doc         string `json:"doc"`
	ReadOnly    bool   `json:"readOnly"`
	ClusterWide bool   `json:"clusterWide"` // it cannot be set for one node
}

func serveBrokerConfigs(q *apiRequest) (any, error) {
	n, p, err := q.nodeParam()
	if err != nil {
		return nil, err
	}
	if !n.Up() {
		return nil, conflict(nodeName(n.ID) + " is not up, and only a node itself describes its configs")
	}
	effective, err := q.client.BrokerConfigs(q, &p.view.Cluster, n.ID)
	if err != nil {
		return nil, err
	}
	described, err := q.describeConfigs(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(n.ID)))
	if err != nil {
		return nil, err
	}
	byName := map[string]brokerConfig{}
	for _, s := range metadata.BrokerSettings() { // a node does not describe the throttle rates that are not set
		byName[s.Name] = brokerConfig{Value: s.Default, Source: client.SourceDefault, Doc: s.Doc, ClusterWide: s.ClusterWide}
	}
	for i := range described {
		c := byName[described[i].Name]
		c.Doc = cmp.Or(orEmpty(described[i].Documentation), c.Doc)
		byName[described[i].Name] = c
	}
	for _, e := range effective {
		c := byName[e.Name]
		c.Value, c.Source, c.ReadOnly = e.Value, e.Source, e.ReadOnly
		byName[e.Name] = c
	}
	out := &brokerConfigList{}
	for name, c := range byName {
		c.Name = name
		out.Configs = append(out.Configs, c)
	}
	slices.SortFunc(out.Configs, func(a, b brokerConfig) int { return cmp.Compare(a.Name, b.Name) })
	return out, nil
}

// brokerChange is a request to alter a dynamic broker config.
type brokerChange struct {
	Change
	Node *int32 `json:"node"` // null: for all nodes
}

func serveAlterBrokerConfig(q *apiRequest) (any, error) {
	var c brokerChange
	if err := q.decodeBody(&c); err != nil {
		return nil, err
	}
	p, err := q.loadSnapshot(q)
	if err != nil {
		return nil, err
	}
	node := metadata.NoNode
	if c.Node != nil {
		node = *c.Node
		if p.view.Node(node) == nil {
			return nil, &client.NoNodeError{Node: node}
		}
	}
	set, reset := c.lists()
	return Done{true}, q.client.AlterBrokerConfigs(q, &p.view.Cluster, node, set, reset, client.ChangeOptions{DryRun: c.DryRun})
}
