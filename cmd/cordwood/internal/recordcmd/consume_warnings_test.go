package recordcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
)

func TestTimeWithoutZoneWarnsOnlyOutsideUTC(t *testing.T) {
	warning := func(text string, zone *time.Location) string {
		now := time.Date(2027, 2, 1, 0, 0, 0, 0, zone)
		at, err := cli.ParseStart("-O", text, now)
		require.NoError(t, err)
		var stderr strings.Builder
		warnOfTime(&cli.App{Err: &stderr}, "-O", text, at, now)
		return stderr.String()
	}
	east := time.FixedZone("", 2*3600)
	require.Equal(t, "warning: -O @2027-01-02 has no zone, so it is 2027-01-02T00:00:00Z; for local time write @2027-01-02T00:00:00+02:00\n",
		warning("@2027-01-02", east))
	require.Empty(t, warning("@2027-01-02", time.UTC))
	require.Empty(t, warning("@2027-01-02T00:00:00Z", east))
}
