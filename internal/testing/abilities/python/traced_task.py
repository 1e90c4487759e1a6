"""The Python part of the trace in trace_test.go."""

import mwqueue as mw
from mwqueue.integrations.opentelemetry import instrument
from opentelemetry import baggage
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(), schedule_delay_millis=50))
instrument(provider)


@mw.task(handler="python")
def run_command() -> dict[str, str]:
    job = mw.current_job()
    if job.attempt == 1:
        raise RuntimeError("try again")
    command = mw.default_client().command('printf %s "$TRACEPARENT $BAGGAGE"', on={"traces": "on"})
    command.result()
    return {"taskId": job.task_id, "tenant": str(baggage.get_baggage("tenant")), "command": command.logs()}
