package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	"cordwood/transport/client"
)

// Drawing of progress.
const (
	redrawInterval = 200 * time.Millisecond
	eraseLine      = "\r\x1b[K"

	barWidth = 20
	// barColumns is what the bar takes beside its description: the percentage, the brackets and spaces.
	barColumns = barWidth + 12
	barSteps   = 1000

	// UnknownFraction draws a spinner instead of a bar.
	UnknownFraction = -1.0
)

// progressDisplay shows the progress of a long operation on standard error: as a bar on a terminal, and as a line at intervals
// elsewhere. It is for one goroutine.
type progressDisplay struct {
	app      *App
	live     bool // on a terminal
	interval time.Duration
	shownAt  time.Time

	bar      *progressbar.ProgressBar // nil until it is drawn
	spinning bool
}

// NewProgress returns a display that stays silent for its first interval. The caller must clear it before it prints a result.
func (a *App) NewProgress(lineInterval time.Duration) *progressDisplay {
	p := &progressDisplay{app: a, interval: lineInterval, shownAt: time.Now()}
	if Terminal(a.Err) && a.Variable("TERM") != "dumb" && !a.Verbose {
		p.live, p.interval = true, redrawInterval
	}
	return p
}

// Update shows the state, unless it is too early. fraction is between 0 and 1, or UnknownFraction.
func (p *progressDisplay) Update(fraction float64, text string) {
	if p.app.Quiet || text == "" || time.Since(p.shownAt) < p.interval {
		return
	}
	p.shownAt = time.Now()
	if !p.live {
		p.app.Note("%s", text)
		return
	}
	spinning := fraction < 0
	if p.bar == nil || spinning != p.spinning {
		p.spinning = spinning
		p.bar = p.newBar()
	}
	p.app.barShown.Store(true)
	p.bar.Describe(p.fit(Visible(text)))
	// The library draws nothing more once a bar is full. An error is one of standard error, where it cannot be reported.
	if spinning {
		_ = p.bar.Add(1)
	} else {
		_ = p.bar.Set(min(barSteps-1, int(fraction*barSteps)))
	}
}

func (p *progressDisplay) newBar() *progressbar.ProgressBar {
	steps := barSteps
	if p.spinning {
		steps = -1
	}
	return progressbar.NewOptions(steps,
		progressbar.OptionSetWriter(p.app.Err),
		progressbar.OptionSetWidth(barWidth),
		progressbar.OptionSetTheme(progressbar.ThemeASCII),
		progressbar.OptionUseANSICodes(true),
		progressbar.OptionShowDescriptionAtLineEnd(),
		progressbar.OptionSetElapsedTime(false),
		progressbar.OptionSetPredictTime(false),       // the text has an estimate if there is evidence for one
		progressbar.OptionSetSpinnerChangeInterval(0)) // no goroutine: it turns with each update
}

// fit shortens a description to the terminal's width, because a line that wraps cannot be redrawn.
func (p *progressDisplay) fit(text string) string {
	columns := 80
	if f, ok := p.app.Err.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			columns = width
		}
	}
	room := max(1, columns-barColumns)
	if runes := []rune(text); len(runes) > room {
		return string(runes[:room-1]) + "…"
	}
	return text
}

// Clear erases the bar.
func (p *progressDisplay) Clear() {
	if p.app.barShown.Swap(false) {
		fmt.Fprint(p.app.Err, eraseLine)
	}
}

// PollProgress shows what state returns, in the background, until stop is called.
func (a *App) PollProgress(ctx context.Context, lineInterval time.Duration, state func() (fraction float64, text string)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	p := a.NewProgress(lineInterval)
	go func() {
		defer close(done)
		defer p.Clear()
		for client.Pause(ctx, p.interval) {
			p.Update(state())
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// Countdown turns an amount of remaining work into a fraction of the largest amount so far.
type Countdown struct{ most int64 }

// Fraction returns the part that is done, measured against the most that was ever left.
func (c *Countdown) Fraction(left int64) float64 {
	c.most = max(c.most, left)
	if c.most == 0 {
		return UnknownFraction
	}
	return 1 - float64(left)/float64(c.most)
}
