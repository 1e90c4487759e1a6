package abilities

import (
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// A span is an exported span with hexadecimal IDs and decoded attributes.
type span struct {
	*tracepb.Span
	traceID, id, parentID string
	attributes            map[string]any
}

// A collector receives spans as OTLP over HTTP, in both of its encodings.
type collector struct {
	url string

	mu       sync.Mutex
	received []span
}

func startCollector(t *testing.T) *collector {
	c := new(collector)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := c.receive(r); err != nil {
			t.Errorf("invalid export from %s: %v", r.UserAgent(), err)
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

func (c *collector) spans() []span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.received)
}

func (c *collector) receive(r *http.Request) error {
	unmarshal, formatID := proto.Unmarshal, hex.EncodeToString
	if r.Header.Get("Content-Type") == "application/json" {
		// OTLP's JSON has hexadecimal IDs, which protojson decodes as Base64. Encoding them again restores the text.
		unmarshal, formatID = protojson.Unmarshal, base64.StdEncoding.EncodeToString
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	var data tracepb.TracesData
	if err := unmarshal(body, &data); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range data.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				c.received = append(c.received, span{
					Span:       s,
					traceID:    formatID(s.TraceId),
					id:         formatID(s.SpanId),
					parentID:   formatID(s.ParentSpanId),
					attributes: decodeAttributes(s.Attributes),
				})
			}
		}
	}
	return nil
}

func decodeAttributes(list []*commonpb.KeyValue) map[string]any {
	attributes := make(map[string]any)
	for _, attribute := range list {
		switch value := attribute.Value.GetValue().(type) {
		case *commonpb.AnyValue_StringValue:
			attributes[attribute.Key] = value.StringValue
		case *commonpb.AnyValue_IntValue:
			attributes[attribute.Key] = int(value.IntValue)
		default:
			attributes[attribute.Key] = value
		}
	}
	return attributes
}
