package recordcmd

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestMemberOfKeepsTheWholeGroupID(t *testing.T) {
	offline := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("offline") })
	for _, length := range []int{1, maxFranzGroupID, maxFranzGroupID + 1, 32_767} {
		group := strings.Repeat("g", length)
		c, err := kgo.NewClient(append(memberOf(group), offline)...)
		require.NoError(t, err, length)
		require.Equal(t, group, c.OptValue(kgo.ConsumerGroup), length)
		c.Close()
	}
}
