package task

import "testing"

func TestValidateImage(t *testing.T) {
	for _, c := range []struct {
		image, signal string
		valid         bool
	}{
		{image: "python:3.13", valid: true},
		{image: "docker:latest", valid: true},
		{image: "localhost:5000/dir:v1", signal: "USR1", valid: true},
		{image: "/images/a.sif", valid: true},
		{image: "dir:tmp"},
		{image: "oci:5000/x"},
		{image: "--privileged"},
		{image: "python", signal: "XCPU"},
	} {
		s := Spec{Shell: "true", Image: c.image}
		if c.signal != "" {
			s.Signal = &Signal{Name: c.signal}
		}
		if err := s.validateImage(); (err == nil) != c.valid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
