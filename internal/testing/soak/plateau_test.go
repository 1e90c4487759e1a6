package soak

import "testing"

func TestGrowth(t *testing.T) {
	tests := []struct {
		name  string
		value func(i int) int // the sample i of 120
		want  bool
	}{
		{"constant", func(int) int { return 100 }, false},
		{"warm-up", func(i int) int { return 10 * min(i, 30) }, false},
		{"slow warm-up", func(i int) int { return 10 * min(i, 60) }, false},
		{"sawtooth", func(i int) int { return 100 + i%7*50 }, false},
		{"growing spikes", func(i int) int { return 100 + i%2*i*10 }, false},
		{"single step", func(i int) int { return 100 + i/70*500 }, false},
		{"falling", func(i int) int { return 500 - i }, false},
		{"drift within the tolerance", func(i int) int { return 100 + i/10 }, false},
		{"leak", func(i int) int { return 100 + i }, true},
		{"leak from zero", func(i int) int { return i / 4 }, true},
		{"leak under a sawtooth", func(i int) int { return 100 + i + i%7*50 }, true},
		{"leak at each rare fault", func(i int) int { return 100 + i/25*20 }, true},
		{"leak after a large warm-up", func(i int) int { return 1000/(1+i*i) + 100 + i }, true},
	}
	for _, tt := range tests {
		samples := make([]float64, 120)
		for i := range samples {
			samples[i] = float64(tt.value(i))
		}
		if levels, got := Growth(samples, Tolerance{Absolute: 10, Fraction: 0.1}); got != tt.want {
			t.Errorf("%s: grows = %v with the levels %v, want %v", tt.name, got, levels, tt.want)
		}
	}
}
