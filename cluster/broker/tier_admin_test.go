package broker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/internal/tier"
	"cordwood/logstore"
)

func TestDamagedObjectIsReportedOnlyInTheClustersStore(t *testing.T) {
	status := &tier.Status{ReadErr: fmt.Errorf("object a: %w", logstore.ErrCorruptObject)}
	otherUploadFails := tier.Health{Ready: true, Err: errors.New("access denied")}
	require.Equal(t, status.ReadErr.Error(), describeTiered("orders", 0, status, otherUploadFails).Unreadable)

	unidentified := tier.Health{Err: errors.New("no identity")}
	require.Empty(t, describeTiered("orders", 0, status, unidentified).Unreadable)
}
