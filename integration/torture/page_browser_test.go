package torture

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"image/png"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/torture/history"
)

var (
	browserFlag = flag.String("browser", "", "path of Chromium or Chrome, which opens the report; empty skips the test")
	pageFlag    = flag.String("page", "", "a report of a real run to open; empty for one that fills every part of the page")
	shotsFlag   = flag.String("shots", "", "directory for screenshots of the report; empty for none")
)

// busyHistory fills every part of the page.
func busyHistory(t *testing.T) *Result {
	t.Helper()
	const seed = 11
	h := history.Generate(history.Shape{Seed: seed, Ops: 4000, Processes: 8})
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, kind := range []history.Kind{history.LostWrite, history.Duplicate, history.PollSkip, history.InconsistentOffsets} {
		require.NoError(t, history.Plant(kind, h, rng))
	}
	h.Header.Began = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	h.Header.Flags = []string{"--nodes=3", "--duration=2m0s", "--faults=all", "--period=5s", "--seed=1234567890123456789",
		"--clients=16", "--rate=1000"}
	last := h.Ops[len(h.Ops)-1].End
	for i, name := range []string{"isolate", "kill", "truncation", "powerall", "reassign", "kill", "fulldisk"} {
		from := time.Duration(i) * last / 8
		h.Faults = append(h.Faults, history.Fault{Name: name, Nodes: []int{1 + i%3}, Start: from, End: from + last/8,
			What: "a description of the fault, in a sentence of some length"})
	}
	h.Losses = []history.Loss{{Key: 0, From: 9, To: noEnd, At: last / 2}}
	h.Coverage = &history.Coverage{Requested: 4, Ran: map[string]int{"isolate": 1, "kill": 2}, CoveringSeconds: 330, NotRun: []history.NotRun{
		{Name: "pause", Reason: "the run ended first"}, {Name: "ring", Reason: "impossible here: needs 5 nodes, the cluster has 3"}}}
	for i, rule := range []string{"isr", "quorum"} {
		h.Header.Topics[i].Rule, h.Header.Topics[i].Acks = rule, "all"
	}
	r := Judge(h)
	r.Unsettled = fmt.Errorf("node 1: node 2 is not in sync in torture-isr-disk-all/1")
	r.Unread = fmt.Errorf("client 7 has not read everything: torture-isr-disk-all/1 is known up to offset 9, next to read is 7")
	r.Stuck = 2
	return r
}

// looks is a script that lists what a reader of the page would complain about.
const looks = `(() => {
  const bad = [], wide = document.documentElement.scrollWidth;
  if (wide > innerWidth) bad.push("the page is " + wide + " wide in a window of " + innerWidth);
  for (const e of document.querySelectorAll("body *"))
    if (e.clientWidth && e.scrollWidth > e.clientWidth + 1 && !e.ownerSVGElement)
      bad.push(JSON.stringify(e.textContent.trim().slice(0, 40)) + " is cut: it shows " + e.clientWidth + " of " + e.scrollWidth);
  const light = c => {
    const [r, g, b] = c.match(/[\d.]+/g).map(v => { v /= 255; return v <= .03928 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4 });
    return .2126 * r + .7152 * g + .0722 * b;
  };
  const behind = e => {
    for (; e; e = e.parentElement) {
      const c = getComputedStyle(e).backgroundColor;
      if (!/, 0\)$|transparent/.test(c)) return c;
    }
    return "rgb(255,255,255)";
  };
  let texts = 0;
  for (const e of document.querySelectorAll("body *")) {
    if (![...e.childNodes].some(n => n.nodeType == 3 && n.data.trim()) || e.closest("title")) continue;
    const style = getComputedStyle(e), box = e.getBoundingClientRect(), svg = e.ownerSVGElement;
    const what = JSON.stringify(e.textContent.trim().slice(0, 40));
    if (style.display == "none" || !box.width) continue;
    texts++;
    const size = parseFloat(style.fontSize) * (svg ? svg.getBoundingClientRect().width / svg.viewBox.baseVal.width : 1);
    if (size < 11) bad.push(what + " is " + size.toFixed(1) + " px high");
    const a = light(svg ? style.fill : style.color);
    const b = light(svg && e.classList.contains("in") ? getComputedStyle(svg.querySelector(".bar")).fill : behind(e));
    const contrast = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
    if (contrast < 4.5) bad.push(what + " has a contrast of " + contrast.toFixed(2));
    if (box.right > innerWidth + 1) bad.push(what + " ends at " + box.right + " of " + innerWidth);
    const chart = svg && svg.getBoundingClientRect();
    if (svg && (box.left < chart.left - 1 || box.right > chart.right + 1)) bad.push(what + " leaves its chart");
  }
  const charts = [...document.querySelectorAll("svg")].filter(e => e.getBoundingClientRect().width);
  for (const e of charts) {
    if (e.getBoundingClientRect().height < 60) bad.push("a chart is flat");
    const times = [...e.querySelectorAll(".mid")].map(t => t.getBoundingClientRect());
    if (times.some((t, i) => i && t.left < times[i - 1].right + 4)) bad.push("times run into each other");
  }
  const lines = charts.flatMap(e => [...e.querySelectorAll("polyline")]).filter(l => l.getTotalLength() > 50).length;
  const title = document.querySelector("h1"), headline = title && title.getBoundingClientRect().top < 200 ? title.innerText : "";
  return { bad, texts, lines, charts: charts.length, headline };
})()`

// The page must be readable on a desktop and on a phone, in light and in dark mode: no text may overflow, be too small or have too
// little contrast. It must not load anything from the network.
func TestPageIsReadableInABrowser(t *testing.T) {
	if *browserFlag == "" {
		t.Skip("needs -browser: make torture-page")
	}
	file, result := *pageFlag, busyHistory(t)
	if file == "" {
		file = filepath.Join(t.TempDir(), "report.html")
		require.NoError(t, os.WriteFile(file, Page(result), 0o644))
	}
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(*browserFlag), chromedp.NoSandbox)
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	defer cancel()
	ctx, cancel = chromedp.NewContext(ctx)
	defer cancel()
	asked := 0
	require.NoError(t, chromedp.Listen(ctx, func(e any) {
		if r, ok := e.(*network.EventRequestWillBeSent); ok {
			assert.True(t, strings.HasPrefix(r.Request.URL, "file://"), r.Request.URL)
			asked++
		}
	}))
	_, err := chromedp.Call(ctx, network.Enable, network.EnableParams{})
	require.NoError(t, err)
	for _, night := range []bool{false, true} {
		for _, width := range []int64{1280, 400} {
			t.Run(fmt.Sprintf("%d px, night %t", width, night), func(t *testing.T) {
				scheme := map[bool]string{false: "light", true: "dark"}[night]
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
					Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
				})
				require.NoError(t, err)
				_, err = chromedp.Call(ctx, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
					Width: width, Height: 900, DeviceScaleFactor: 1, Mobile: width < 600,
				})
				require.NoError(t, err)
				require.NoError(t, chromedp.Do(ctx, chromedp.Navigate((&url.URL{Scheme: "file", Path: file}).String())))
				seen, err := chromedp.Run(ctx, chromedp.Evaluate[struct {
					Bad                  []string
					Texts, Lines, Charts int
					Headline             string
				}](looks))
				require.NoError(t, err)
				shot, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
				require.NoError(t, err)
				if *shotsFlag != "" {
					require.NoError(t, os.WriteFile(filepath.Join(*shotsFlag, fmt.Sprintf("report-%d-%s.png", width, scheme)), shot, 0o644))
				}
				require.Empty(t, seen.Bad, strings.Join(seen.Bad, "\n"))
				require.Contains(t, seen.Headline, "acknowledged")
				if *pageFlag != "" {
					return
				}
				require.Equal(t, Headline(result), seen.Headline)
				require.Greater(t, seen.Texts, 60)
				require.Equal(t, 6, seen.Charts)
				require.Equal(t, 10, seen.Lines)
				requirePicture(t, shot, int(width), night)
			})
		}
	}
	require.Equal(t, 4, asked, "each test loads only the page itself")
}

// requirePicture checks that a screenshot is as wide as the window, shows the lines of the charts, and is mostly background.
func requirePicture(t *testing.T, shot []byte, width int, night bool) {
	t.Helper()
	img, err := png.Decode(bytes.NewReader(shot))
	require.NoError(t, err)
	b := img.Bounds()
	require.Equal(t, width, b.Dx())
	require.Greater(t, b.Dy(), 900)
	acked, p50, paper := 0, 0, 0
	for y := b.Min.Y; y < b.Max.Y; y++ {
		for x := b.Min.X; x < b.Max.X; x++ {
			r, g, bl, _ := img.At(x, y).RGBA()
			switch r, g, bl = r>>8, g>>8, bl>>8; {
			case r == 0x1b && g == 0x7f && bl == 0x4b:
				acked++
			case r == 0x1f && g == 0x5f && bl == 0xb4:
				p50++
			case !night && r == 255 && g == 255 && bl == 255 || night && r == 0x16 && g == 0x18 && bl == 0x1a:
				paper++
			}
		}
	}
	require.Greater(t, acked, 50, "pixels in the line of acknowledged records")
	require.Greater(t, p50, 50, "pixels in the line of the median")
	require.Greater(t, paper, b.Dx()*b.Dy()/2)
}
