package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// The values of [Demand].Image.
const (
	imageOCI = "oci" // a name in a registry, which every runtime can run
	imageSIF = "sif" // a file, which only Apptainer can run
)

const maxImage = 512

// podmanTransports lists the prefixes with which Podman reads an image from the worker's own files.
var podmanTransports = []string{"atomic", "containers-storage", "dir", "docker-archive", "docker-daemon", "oci", "oci-archive", "ostree", "sif", "tarball"}

// containerSignals lists the signals that reach a command in a container.
var containerSignals = []string{"HUP", "INT", "QUIT", "TERM", "USR1", "USR2", "KILL"}

// These patterns exclude options.
var (
	imageName = lazyregexp.New(`^[A-Za-z0-9][\w.-]*(:\d+)?(/[A-Za-z0-9][\w.-]*)*(:\w[\w.-]*)?(@\w+:[0-9a-f]+)?$`)
	imageFile = lazyregexp.New(`^/[\w./+@=: -]*\.sif$`)
)

func (s *Spec) validateImage() error {
	switch prefix, _, hasColon := strings.Cut(s.Image, ":"); {
	case s.Image == "":
	case hasColon && slices.Contains(podmanTransports, prefix):
		return fmt.Errorf("task: spec: invalid image %.60q: Podman would read it from the worker's files; name the registry, as in docker.io/library/python:3.13", s.Image)
	case s.Signal != nil && !reachesContainers(s.Signal.Name):
		return fmt.Errorf("task: spec: the signal %.20s cannot reach a command in a container: use one of %s", s.Signal.Name, strings.Join(containerSignals, ", "))
	case s.Shell == "" && len(s.Argv) == 0:
		return errors.New("task: spec: an image is only allowed for commands")
	case len(s.Image) > maxImage, !imageFile().MatchString(s.Image) && (!imageName().MatchString(s.Image) || strings.HasSuffix(s.Image, ".sif")):
		return fmt.Errorf("task: spec: invalid image %.60q: want a name such as python:3.13 or ghcr.io/org/app:v1, or the absolute path of a .sif file", s.Image)
	}
	return nil
}

func reachesContainers(signal string) bool {
	name, _ := records.ParseSignal(signal)
	return slices.Contains(containerSignals, name)
}

// usesImage reports whether the task or one of its hooks runs in a container.
func (s *Spec) usesImage() bool {
	return s != nil && (s.Image != "" || s.OnSuccess.usesImage() || s.OnFailure.usesImage())
}

// imageFormat returns the value of [Demand].Image for an image.
func imageFormat(image string) string {
	switch {
	case image == "":
		return ""
	case image[0] == '/':
		return imageSIF
	}
	return imageOCI
}

// runsImages reports whether the worker's container runtime can run images of the given format.
func (r *Registration) runsImages(format string) bool {
	return format == "" || format == imageOCI && r.Runtime != "" || r.Runtime == "apptainer"
}

func missingRuntimeText(format string) string {
	if format == imageSIF {
		return "no worker has Apptainer, which a .sif image requires"
	}
	return "no worker has a container runtime (Podman, Docker or Apptainer)"
}
