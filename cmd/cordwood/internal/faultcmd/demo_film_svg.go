package faultcmd

import (
	"fmt"
	"html"
	"strings"
	"time"
)

// Chart layout. The text stays legible at half size.
const (
	filmWidth, filmHeight = 800, 300
	filmLeft, filmRight   = 96, 784
	filmLane              = 80 // height of a lane
	filmTop, filmNext     = 64, 100
	filmFull              = filmRate * int(filmStep) / int(time.Second) // records per step at the full rate
)

// filmColours are those of the text, a lane's line and area, and of the marks; in the light and in the dark version.
var filmColours = map[bool][4]string{
	false: {"#1f2328", "#1a7f37", "#0969da", "#cf222e"},
	true:  {"#e6edf3", "#3fb950", "#58a6ff", "#ff7b72"},
}

// svg draws the film: a lane for each topic with its acknowledged records over time, and what happened.
func (f *film) svg(dark bool) []byte {
	c := filmColours[dark]
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img" aria-label="%s" `+
		`font-family="system-ui,-apple-system,Segoe UI,Helvetica,Arial,sans-serif" font-size="19" fill="%s">`,
		filmWidth, filmHeight, html.EscapeString(f.altText()), c[0])
	at := func(step int) int { return filmLeft + step*(filmRight-filmLeft)/filmSteps }
	bottom := filmTop + filmNext + filmLane
	fmt.Fprintf(&b, `<path d="M%d %dV%d" stroke="%s" stroke-width="2" stroke-dasharray="5 4"/>`, at(filmKill), filmTop-14, bottom, c[3])
	fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%d" height="%d" fill="%s" opacity=".14"/>`,
		at(filmHang), filmTop-14, at(filmResume)-at(filmHang), bottom-filmTop+14, c[3])
	text := func(x, y int, anchor, colour, s string) {
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="%s" fill="%s">%s</text>`, x, y, anchor, colour, html.EscapeString(s))
	}
	text(at(filmKill), 43, "middle", c[3], "leader killed")
	text((at(filmHang)+at(filmResume))/2, 43, "middle", c[3], "a follower hangs")
	for i := range f.lanes {
		l := &f.lanes[i]
		base := filmTop + i*filmNext + filmLane
		points := fmt.Sprintf("M%d %d", filmLeft, base)
		for step, n := range l.acked {
			points += fmt.Sprintf("L%d %d", at(step+1), base-min(n, filmFull*3/2)*(filmLane-24)/filmFull)
		}
		fmt.Fprintf(&b, `<path d="%sV%dZ" fill="%s" fill-opacity=".2" stroke="%s" stroke-width="2" stroke-linejoin="round"/>`,
			points, base, c[1+i], c[1+i])
		fmt.Fprintf(&b, `<text x="8" y="%d" font-weight="700" fill="%s">%s</text>`, base-filmLane/2+12, c[1+i], l.rule)
		text(at(filmKill)+8, base-6, "start", c[0], fmt.Sprintf("%s, then node %d leads", seconds(l.gap), l.newLeader))
		does := "goes on"
		if l.wait >= filmStep*(filmResume-filmHang)/2 {
			does = "waits " + seconds(l.wait)
		}
		text((at(filmHang)+at(filmResume))/2, base-6, "middle", c[0], does)
	}
	text(filmLeft, bottom+24, "start", c[0], "writes acknowledged in 10 s")
	fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end" font-weight="700">%d acknowledged, 0 lost</text></svg>`+"\n",
		filmRight, bottom+24, f.acknowledged)
	return []byte(b.String())
}

// altText describes the chart. The chart is only written if verify passed, so 0 records were lost.
func (f *film) altText() string {
	s := fmt.Sprintf("Acknowledged writes over ten seconds, with a lane for each commit rule. "+
		"After two seconds the leader, node %d, is killed. Later a follower hangs for two seconds.", f.killed)
	for _, l := range f.lanes {
		s += fmt.Sprintf(" %s: node %d leads after %s; while the follower hangs, the longest wait is %s.",
			l.rule, l.newLeader, seconds(l.gap), seconds(l.wait))
	}
	return s + fmt.Sprintf(" %d acknowledged, 0 lost.", f.acknowledged)
}

// seconds formats a duration such as 0.2 s.
func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
