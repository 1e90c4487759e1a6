package array

import (
	"fmt"
	"iter"
	"math/bits"
	"slices"
)

// BlockLen is the number of elements whose states share one progress znode.
const BlockLen = 100_000

// maxBlockText limits the decompressed size of a block: one letter per element, plus run lengths.
const maxBlockText = 2 * BlockLen

// A block stores the states of up to [BlockLen] elements. It keeps a palette of the distinct state
// letters, and stores each element as a bit-packed index into that palette, called a code. A code
// takes 0 bits if all elements have the same letter, 1 bit for two letters, and at most 6 bits.
type block struct {
	n       int
	palette []Letter // indexed by code; a letter may have the "taken" flag bit set
	count   []int    // number of elements with each code
	width   int      // bits per code
	words   []uint64 // packed codes, lowest bits first, plus one word of padding; nil if width is 0

	// firstFree is a lower bound on the index of the first element that is available for
	// assignment.
	firstFree int
}

func newBlock(n int, l Letter) block {
	return block{n: n, palette: []Letter{l}, count: []int{n}}
}

// code returns the code of element i.
func (b *block) code(i int) int {
	if b.width == 0 {
		return 0
	}
	word, shift := i*b.width>>6, i*b.width&63
	return int((b.words[word]>>shift | b.words[word+1]<<1<<(63-shift)) & (1<<b.width - 1))
}

// flip XORs bits into the code of element i.
func (b *block) flip(i, bits int) {
	word, shift := i*b.width>>6, i*b.width&63
	b.words[word] ^= uint64(bits) << shift
	b.words[word+1] ^= uint64(bits) >> 1 >> (63 - shift)
}

// codeOf returns the code for l, adding l to the palette if necessary.
func (b *block) codeOf(l Letter) int {
	if code := slices.Index(b.palette, l); code >= 0 {
		return code
	}
	b.palette, b.count = append(b.palette, l), append(b.count, 0)
	if width := widthOf(len(b.palette)); width > b.width {
		b.recode(width, func(code int) int { return code })
	}
	return len(b.palette) - 1
}

// widthOf returns the number of bits needed to represent the given number of codes.
func widthOf(codes int) int { return bits.Len(uint(codes - 1)) }

// recode repacks the block with a new code width, and converts each code with the given function.
func (b *block) recode(width int, to func(code int) int) {
	new := block{width: width}
	if width > 0 {
		new.words = make([]uint64, (b.n*width+63)/64+1)
		for i := range b.n {
			new.flip(i, to(b.code(i)))
		}
	}
	b.width, b.words = width, new.words
}

// change converts the state letters of n elements, starting at index i, with the given function. It
// calls the function once per distinct letter.
func (b *block) change(i, n int, to func(Letter) Letter) {
	if n == b.n && len(b.palette) == 1 {
		b.palette[0] = to(b.palette[0])
		return
	}
	var codes [1 << 6]uint8 // caches the conversion: codes[old] is the new code plus 1, or 0 if not computed yet
	for ; n > 0; i, n = i+1, n-1 {
		old := b.code(i)
		if codes[old] == 0 {
			codes[old] = uint8(b.codeOf(to(b.palette[old])) + 1)
		}
		if code := int(codes[old]) - 1; code != old {
			b.flip(i, old^code)
			b.count[old]--
			b.count[code]++
		}
	}
}

// join sets n elements, starting at index i, to l. Elements whose letter ranks higher than l keep
// their letter.
func (b *block) join(i, n int, l Letter) {
	b.change(i, n, func(old Letter) Letter {
		switch {
		case ranks[l] <= ranks[old]:
			return old
		case l.Ended():
			return l
		}
		return l | old&taken
	})
}

// shrink removes unused letters from the palette if that makes the codes narrower.
func (b *block) shrink() {
	var known []Letter
	var count []int
	codes := make([]int, len(b.palette))
	for old, n := range b.count {
		if n > 0 {
			codes[old] = len(known)
			known, count = append(known, b.palette[old]), append(count, n)
		}
	}
	if width := widthOf(len(known)); width < b.width {
		b.recode(width, func(code int) int { return codes[code] })
		b.palette, b.count = known, count
	}
}

// runs yields the letter and length of each run of equal letters, starting at index i.
func (b *block) runs(i int) iter.Seq2[Letter, int] {
	return func(yield func(Letter, int) bool) {
		if b.width == 0 {
			yield(b.palette[0], b.n-i)
			return
		}
		for i < b.n {
			code, from := b.code(i), i
			for i++; i < b.n && b.code(i) == code; i++ {
			}
			if !yield(b.palette[code], i-from) {
				return
			}
		}
	}
}

// encode returns the data of the block's znode.
func (b *block) encode() []byte {
	b.shrink()
	var text Letters
	for l, n := range b.runs(0) {
		text = text.Add(l&^taken, n)
	}
	return compressIfLarge(&letterCompressors, text)
}

// parseBlock parses the data of a progress znode, which must cover exactly n elements.
func parseBlock(data []byte, n int) (block, error) {
	text, err := decompress(data, maxBlockText)
	if err != nil {
		return block{}, err
	}
	if err := Letters(text).check(); err != nil {
		return block{}, err
	}
	b, i := newBlock(n, Waiting), 0
	for l, more := range Letters(text).All() {
		if more > n-i {
			return block{}, fmt.Errorf("array: the progress block covers more than %d elements", n)
		}
		b.join(i, more, l)
		i += more
	}
	if i != n {
		return block{}, fmt.Errorf("array: the progress block covers %d elements, want %d", i, n)
	}
	b.shrink()
	return b, nil
}
