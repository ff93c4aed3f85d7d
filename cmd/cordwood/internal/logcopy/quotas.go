package logcopy

import (
	"strings"

	"cordwood/fsm/access"
)

// EntityName describes a quota entity, such as "user alice, client-id billing".
func EntityName(e access.Entity) string {
	var parts []string
	for _, part := range [][2]string{{"user", e.User}, {"client-id", e.ClientID}, {"ip", e.IP}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	return strings.Join(parts, ", ")
}
