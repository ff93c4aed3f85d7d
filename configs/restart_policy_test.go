package configs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Go exits with 2 after a panic or a fatal error of the runtime.
func TestSystemdUnitsRestartAfterAPanic(t *testing.T) {
	for _, file := range []string{"cordwood.service", "../docs/operate/migrate.md"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(text), "\nRestart=on-failure\n", file)
		for _, line := range regexp.MustCompile(`(?m)^(?:RestartPrevent|Success)ExitStatus=(.*)$`).FindAllStringSubmatch(string(text), -1) {
			require.NotContains(t, strings.Fields(line[1]), "2", file)
		}
	}
}

func TestComposeFilesRestartEveryNode(t *testing.T) {
	for file, nodes := range map[string]int{"../docker-compose.yml": 3, "docker/compose.n4.yml": 1} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, nodes, strings.Count(string(text), "\n    image: cordwood:latest\n"), file)
		require.Equal(t, nodes, strings.Count(string(text), "\n    restart: on-failure\n"), file)
	}
}
