package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestMajorityFloor(t *testing.T) {
	const behind, now, ahead = 1_000_000, 2_000_000, 3_000_000
	for name, c := range map[string]struct {
		requested int64
		clocks    []int64
		voters    int
		want      int64
		agree     bool
	}{
		"one voter ahead":          {ahead, []int64{now, now + 5, ahead}, 3, now + 5, true},
		"one voter behind":         {behind, []int64{behind, now, now + 5}, 3, now, true},
		"one ahead and one down":   {ahead, []int64{now, ahead}, 3, now, false},
		"two of five ahead":        {ahead, []int64{now, now, now, ahead, ahead}, 5, now, true},
		"the only voter":           {ahead, []int64{now}, 1, now, true},
		"older voters, node ahead": {ahead, []int64{now}, 3, now, false},
		"older voters, self ahead": {now, []int64{ahead}, 3, now, false},
	} {
		require.Equal(t, metadata.ProducerIDFloorAt(c.want), majorityFloor(metadata.ProducerIDFloorAt(c.requested), c.clocks, c.voters), name)
		require.Equal(t, c.agree, majorityAgrees(c.clocks, c.voters), name)
	}
}
