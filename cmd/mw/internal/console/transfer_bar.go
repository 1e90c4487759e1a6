package console

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/task"
)

// A Transfer counts the bytes of an upload or download, and displays them in the terminal's status
// line. Its methods are safe for concurrent use.
type Transfer struct {
	done, total atomic.Int64
	hide        func()
}

// ShowTransfer starts to display a transfer, such as "uploading". The caller must call Hide.
func ShowTransfer(verb string) *Transfer {
	t, began := new(Transfer), time.Now()
	t.hide = ShowStatus(context.Background(), barInterval, func(context.Context) time.Duration {
		StatusLine.Set(transferText(verb, t.done.Load(), t.total.Load(), time.Since(began), StatusLineWidth()))
		return barInterval
	})
	return t
}

// Expect adds to the total. Without a total, only the transferred bytes are displayed.
func (t *Transfer) Expect(bytes int64) { t.total.Add(bytes) }

// Add counts transferred bytes.
func (t *Transfer) Add(bytes int) { t.done.Add(int64(bytes)) }

// Hide removes the transfer from the status line.
func (t *Transfer) Hide() { t.hide() }

func transferText(verb string, done, total int64, elapsed time.Duration, columns int) string {
	if columns <= 0 {
		return ""
	}
	text := verb + " " + FormatBytes(done)
	if total > 0 {
		const steps = 1000
		p := Progress{All: steps, Done: int(steps * float64(min(max(done, 0), total)) / float64(total))}
		text = fmt.Sprintf("%3d%% %s%s of %s", p.Done/10, Gauge(p, 20), text, FormatBytes(total))
	}
	return TruncateLine(fmt.Sprintf("%s, %s/s", text, FormatBytes(int64(float64(done)/elapsed.Seconds()))), columns)
}

// FormatBytes formats a size, such as "512B" or "1.5G".
func FormatBytes(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	return task.SizeText(n)
}
