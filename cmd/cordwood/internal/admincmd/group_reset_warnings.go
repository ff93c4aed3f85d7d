package admincmd

import (
	"fmt"

	"cordwood/cmd/cordwood/internal/cli"
)

// warnings describes how a planned reset differs from what its command line seems to say.
func (v *resetView) warnings(o *resetOptions) (warnings []string) {
	if v.creates {
		warnings = append(warnings, fmt.Sprintf("there is no group %s, so the reset creates it; see cordwood group list", v.Group))
	}
	if o.shift || o.to.Kind != 'a' {
		return warnings
	}
	var beyondEnd, beforeStart []string
	for _, p := range v.Partitions {
		name := fmt.Sprintf("%s/%d", p.Topic, p.Partition)
		if p.To < o.to.Delta {
			beyondEnd = append(beyondEnd, name)
		} else if p.To > o.to.Delta {
			beforeStart = append(beforeStart, name)
		}
	}
	if len(beyondEnd) > 0 {
		text := fmt.Sprintf("offset %d is beyond the end of %s, so the group skips every record there", o.to.Delta, cli.SomeNames(beyondEnd))
		if meant := cli.AsTime(o.to.Delta); meant != "" {
			text += "; if the number is a time, write --to @" + meant
		}
		warnings = append(warnings, text)
	}
	if len(beforeStart) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("offset %d is before the start of %s, so the group begins at the start", o.to.Delta, cli.SomeNames(beforeStart)))
	}
	return warnings
}
