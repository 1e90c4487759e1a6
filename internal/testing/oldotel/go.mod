// This test needs the oldest OpenTelemetry SDK that mw supports. Do not upgrade it.
module github.com/mwqueue/mw/internal/testing/oldotel

go 1.26.0

require (
	go.opentelemetry.io/otel v1.0.0
	go.opentelemetry.io/otel/sdk v1.0.0
)

require (
	go.opentelemetry.io/otel/trace v1.0.0 // indirect
	golang.org/x/sys v0.0.0-20210423185535-09eb48e85fd7 // indirect
)
