package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyBrokerConfigsThatExistingTopicsInheritMayShortenRetention(t *testing.T) {
	for text, want := range map[string]bool{
		"log.retention.ms=1": true, "log.retention.bytes=1": true,
		"log.retention.ms=-1": false, "log.cleanup.policy=delete": false, "log.level=debug": false,
	} {
		set, err := KeyValues("config", []string{text})
		require.NoError(t, err)
		require.Equal(t, want, ConfigEdit{Set: set}.MayShortenRetention(), text)
	}
}
