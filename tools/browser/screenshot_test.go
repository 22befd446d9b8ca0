package browser

import (
	"bytes"
	"cmp"
	"flag"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

var screenshot = flag.String("screenshot", "", "the file for the manual's picture of the status page")

// TestScreenshot sets up what the manual's picture shows. With make screenshot it also takes the picture.
func TestScreenshot(t *testing.T) {
	t.Parallel()
	// At this width the nodes stand beside the keys, and a README shrinks the text only a little.
	const width = 960
	const key = "orders/42"
	c := startCluster(t, 3)
	n := c.Node(1)
	p := open(t, newBrowser(t), n.Admin, view(width, 600, "prefers-color-scheme", "light", "prefers-reduced-motion", "reduce"))
	// Without pauses, the picture would show 0 s for every duration.
	pause := func() {
		if *screenshot != "" {
			time.Sleep(2 * time.Second)
		}
	}

	acquire(t, connect(t, c, "reports-1"), "reports/daily")
	clients := []string{"checkout-1", "billing-2", "checkout-3", "shipping-1"}
	pause()
	lock := acquire(t, connect(t, c, clients[0]), key)
	for i, name := range clients[1:] {
		pause()
		enqueue(t, n, connect(t, c, name), key, i+1)
	}
	pause()
	p.shows("#list li:first-child summary .chip", strings.Join(clients, "\n"))
	p.shows("#list .key", key, "reports/daily")
	// A click would leave the mouse's highlight in the picture.
	eval[bool](p, `document.querySelector('#list details').open = true`)
	p.shows("#list .detail", strconv.FormatUint(lock.Token(), 10), "This node remembers none.")
	if *screenshot == "" {
		return
	}

	// The picture ends below the keys, and has twice the pixels for dense screens.
	// Its edge would cut through the changes.
	eval[string](p, `document.querySelector('#changes').parentElement.style.visibility = 'hidden'`)
	height := eval[int64](p, `Math.ceil(document.querySelector('#list').getBoundingClientRect().bottom + scrollY) + 16`)
	p.do(chromedp.EmulateViewport(width, height, chromedp.EmulateScale(2)))
	taken, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	ok(t, err)
	picture, err := png.Decode(bytes.NewReader(taken))
	ok(t, err)
	var file bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	ok(t, encoder.Encode(&file, withPalette(picture)))
	ok(t, os.WriteFile(*screenshot, file.Bytes(), 0o644))
}

// withPalette reduces a picture to its 256 most frequent colors, which makes its file much smaller.
func withPalette(picture image.Image) *image.Paletted {
	bounds := picture.Bounds()
	pixels := map[color.Color]int{}
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			pixels[picture.At(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(pixels), func(a, b color.Color) int { return cmp.Compare(pixels[b], pixels[a]) })
	reduced := image.NewPaletted(bounds, colors[:min(256, len(colors))])
	draw.Draw(reduced, bounds, picture, bounds.Min, draw.Src)
	return reduced
}
