package share

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/loop"
	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
)

// maxConcurrentResumes is how many groups are asked about at once, so that one slow coordinator does not delay the groups of the others.
const maxConcurrentResumes = 16

// ResumeDeadLetters loads the share-partitions whose dead letters an earlier leader has left, until ctx ends. Otherwise they would wait
// for the group's next session, and health would not report them.
//
// It polls instead of following leadership, because a deposed leader may still commit a rejection until its successor reads the state.
func (m *Manager) ResumeDeadLetters(ctx context.Context) {
	slots := make(chan struct{}, maxConcurrentResumes)
	for loop.Sleep(ctx, recheckInterval) {
		var calls sync.WaitGroup
		image := m.opt.Image()
		for name := range image.ConfiguredGroups() {
			if image.GroupConfigs(name)[metadata.SettingDeadLetterTopic] == "" {
				continue
			}
			slots <- struct{}{}
			calls.Go(func() {
				defer func() { <-slots }()
				m.resumeGroup(ctx, name)
			})
		}
		calls.Wait()
	}
}

// resumeGroup loads the share-partitions of a group that have dead letters and that this node leads. They stay loaded until they are idle.
func (m *Manager) resumeGroup(ctx context.Context, name string) {
	resp, err := m.opt.Coordinator(ctx, name, group.NewDeadLetterQuery(name))
	if err != nil {
		m.opt.Logger.Debug("failed to ask the coordinator of a share group for dead letters", "group", name, "err", err)
		return
	}
	waiting := group.ShareReadResults(resp.(*kmsg.ReadShareGroupStateResponse))
	if len(waiting) == 0 {
		return
	}
	g := m.lockGroup(name)
	if g == nil {
		return
	}
	defer g.mu.Unlock()
	defer g.wakeIfEmpty()
	g.refresh()
	for _, stored := range waiting {
		if g.partitions[stored.ID] != nil || g.checkLeader(stored.ID) != nil {
			continue
		}
		p, err := g.partition(stored.ID)
		if err != nil {
			g.log.Debug("failed to resume dead letters", "partition", stored.ID, "err", err)
			continue
		}
		p.requestRead()
	}
}
