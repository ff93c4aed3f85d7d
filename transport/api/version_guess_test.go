package api_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/transport/api/apitest"
)

// TestVersionGuessIsDocumented: consoles that are built on franz-go display its guess as the version of the cluster.
func TestVersionGuessIsDocumented(t *testing.T) {
	w := apitest.New(t, 1)
	resp := w.Call(3, &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).(*kmsg.ApiVersionsResponse)
	require.Zero(t, resp.ErrorCode)
	guess := kversion.FromApiVersionsResponse(resp).VersionGuess()
	page, err := os.ReadFile("../../docs/reference/kafka-differences.md")
	require.NoError(t, err)
	require.True(t, strings.Contains(string(page), "`"+guess+"`"), "the page does not mention `%s`", guess)
}
